DROP TABLE `filter`;--> statement-breakpoint
DELETE FROM `long_text` WHERE `owner` = 'filter';--> statement-breakpoint
-- The earliest agent rows have no number, and keep id, host name and attributes inside `info`.
-- A row that continues in `long_text` is not valid JSON here, and is never one of them.
UPDATE `agent` SET `row` = json_patch(`row`, json_object(
	'info', json_set(json_remove(json_extract(`row`, '$.info'), '$.id', '$.attributes'), '$.hostname', '') || '',
	'attributes', '{"hostname":"","port":5051,"attributes":' || nullif(json_extract(json_extract(`row`, '$.info'), '$.attributes'), '[]') || '}'
)) WHERE CASE WHEN json_valid(`row`) THEN json_extract(`row`, '$.number') IS NULL END;
