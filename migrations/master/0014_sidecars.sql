-- No table changes. Earlier releases would start instances before their dependencies are met, and
-- treat sidecars as ordinary tasks.
-- They refuse to start once they find a migration that they do not have.
SELECT 1;
