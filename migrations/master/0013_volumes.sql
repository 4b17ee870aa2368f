-- No table changes. Earlier releases would not find the shared volumes and would create empty ones.
-- They refuse to start once they find a migration that they do not have.
SELECT 1;
