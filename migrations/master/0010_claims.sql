CREATE TABLE `budget` (
	`seq` integer PRIMARY KEY NOT NULL,
	`text` text NOT NULL
);
--> statement-breakpoint
CREATE TABLE `claim` (
	`seq` integer PRIMARY KEY NOT NULL,
	`text` text NOT NULL
);
