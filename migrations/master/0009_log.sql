CREATE TABLE `log` (
	`number` integer PRIMARY KEY NOT NULL,
	`text` text NOT NULL
);--> statement-breakpoint
-- Without the log these tables are out of date, so no query of an earlier release may succeed.
ALTER TABLE `cluster` RENAME COLUMN `row` TO `text`;--> statement-breakpoint
ALTER TABLE `counter` RENAME COLUMN `row` TO `text`;--> statement-breakpoint
ALTER TABLE `framework` RENAME COLUMN `row` TO `text`;--> statement-breakpoint
ALTER TABLE `completed_framework` RENAME COLUMN `row` TO `text`;--> statement-breakpoint
ALTER TABLE `agent` RENAME COLUMN `row` TO `text`;--> statement-breakpoint
ALTER TABLE `gone_agent` RENAME COLUMN `row` TO `text`;--> statement-breakpoint
ALTER TABLE `task` RENAME COLUMN `row` TO `text`;--> statement-breakpoint
ALTER TABLE `executor` RENAME COLUMN `row` TO `text`;--> statement-breakpoint
ALTER TABLE `operation` RENAME COLUMN `row` TO `text`;--> statement-breakpoint
ALTER TABLE `command` RENAME COLUMN `row` TO `text`;--> statement-breakpoint
ALTER TABLE `role` RENAME COLUMN `row` TO `text`;--> statement-breakpoint
ALTER TABLE `audit` RENAME COLUMN `row` TO `text`;--> statement-breakpoint
ALTER TABLE `acl` RENAME COLUMN `row` TO `text`;--> statement-breakpoint
ALTER TABLE `credential` RENAME COLUMN `row` TO `text`;--> statement-breakpoint
ALTER TABLE `secret` RENAME COLUMN `row` TO `text`;--> statement-breakpoint
ALTER TABLE `hook` RENAME COLUMN `row` TO `text`;--> statement-breakpoint
ALTER TABLE `built_in` RENAME COLUMN `row` TO `text`;--> statement-breakpoint
ALTER TABLE `author_limit` RENAME COLUMN `row` TO `text`;--> statement-breakpoint
ALTER TABLE `machine` RENAME COLUMN `row` TO `text`;--> statement-breakpoint
ALTER TABLE `inverse_answer` RENAME COLUMN `row` TO `text`;--> statement-breakpoint
ALTER TABLE `relay` RENAME COLUMN `row` TO `text`;--> statement-breakpoint
ALTER TABLE `cluster` RENAME TO `cluster_page`;--> statement-breakpoint
UPDATE `long_text` SET `owner` = 'cluster_page' WHERE `owner` = 'cluster';--> statement-breakpoint
-- Every earlier release reads `cluster` first. SQLite's error quotes the invalid path.
CREATE VIEW `cluster` AS SELECT 0 AS `seq`,
	json_extract('{}', 'a newer release of Rimrock has stored this cluster; run that release again') AS `row`;
