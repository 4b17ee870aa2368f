-- No table changes. Earlier releases cannot read compressed values, and refuse to start once
-- they find a migration that they do not have.
SELECT 1;
