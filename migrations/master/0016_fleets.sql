CREATE TABLE `demand` (
	`seq` integer PRIMARY KEY NOT NULL,
	`text` text NOT NULL
);
--> statement-breakpoint
CREATE TABLE `fleet` (
	`seq` integer PRIMARY KEY NOT NULL,
	`text` text NOT NULL
);
--> statement-breakpoint
CREATE TABLE `fleet_machine` (
	`seq` integer PRIMARY KEY NOT NULL,
	`text` text NOT NULL
);
