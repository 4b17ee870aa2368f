CREATE TABLE `acl` (
	`seq` integer PRIMARY KEY NOT NULL,
	`row` text NOT NULL
);
--> statement-breakpoint
CREATE TABLE `credential` (
	`seq` integer PRIMARY KEY NOT NULL,
	`row` text NOT NULL
);
--> statement-breakpoint
CREATE TABLE `secret` (
	`seq` integer PRIMARY KEY NOT NULL,
	`row` text NOT NULL
);
