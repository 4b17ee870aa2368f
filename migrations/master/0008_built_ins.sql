CREATE TABLE `author_limit` (
	`seq` integer PRIMARY KEY NOT NULL,
	`row` text NOT NULL
);
--> statement-breakpoint
CREATE TABLE `built_in` (
	`seq` integer PRIMARY KEY NOT NULL,
	`row` text NOT NULL
);
