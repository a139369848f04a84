-- read
SELECT 0, `row`, `event id`, `aggregatetype`, `aggregateid`, `type`, NULL, CAST(CONVERT(`aggregateid` USING utf8mb4) AS BINARY), `payload`, NULL, CASE
  WHEN TRUE THEN 'NEW' ELSE 'UNKNOWN' END,
  0, UNIX_TIMESTAMP(`at`), NULL, UNIX_TIMESTAMP(NOW(6)), NULL, IF((FIND_IN_SET(@@GLOBAL.read_only, '0,OFF') = 0 OR @@GLOBAL.innodb_read_only), -1, @@server_id), NULL, CASE
  WHEN FALSE THEN 1
  WHEN FALSE THEN CASE
  WHEN FALSE THEN 2 ELSE 3 END ELSE 0 END + CASE
  WHEN FALSE THEN 4 ELSE 0 END
FROM `shop`.`Out Box` FORCE INDEX (`row`)
WHERE TRUE
ORDER BY `row` LIMIT 500;

-- mark as sent
DELETE t
FROM JSON_TABLE(?, '$[*]' COLUMNS ( n DECIMAL(20) PATH '$[0]', was INT PATH '$[1]', claim VARCHAR(32) PATH '$[2]', state INT PATH '$[3]', attempt INT PATH '$[4]', wait BIGINT PATH '$[5]', event BIGINT PATH '$[6]', error VARCHAR(1000) CHARACTER
SET utf8mb4 PATH '$[7]', topic VARCHAR(249) PATH '$[8]', part INT PATH '$[9]', place BIGINT PATH '$[10]')) d STRAIGHT_JOIN `shop`.`Out Box` t FORCE INDEX (`row`) ON t.`row` = d.n AND COALESCE(CRC32(CAST(CONVERT(t.`event id` USING utf8mb4) AS BINARY)), 0) = d.event
WHERE TRUE;

