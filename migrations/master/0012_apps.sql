-- No table changes. Earlier releases would restart steps forever and ignore shared volumes, and
-- refuse to start once they find a migration that they do not have.
SELECT 1;
