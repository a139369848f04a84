-- read
SELECT 0, `id`, `event_id`, `aggregate_type`, `aggregate_id`, `event_type`, `topic`, coalesce(CAST(CONVERT(`message_key` USING utf8mb4) AS BINARY), CAST(CONVERT(`aggregate_id` USING utf8mb4) AS BINARY)), `payload`, NULL, CASE
  WHEN (`status` = 'PENDING' AND `next_retry_at` IS NOT NULL AND (COALESCE(`retry_count`, 0) > 0 OR ((((`next_retry_at` > `updated_at` + INTERVAL 10000 MICROSECOND AND `next_retry_at` <= `updated_at` + INTERVAL 35000000 MICROSECOND) AND (`updated_at` = `created_at` AND MICROSECOND(`updated_at`) <> 0) IS NOT TRUE)) IS TRUE))) THEN 'FAILED'
  WHEN `status` = 'PENDING' THEN 'NEW'
  WHEN `status` = 'PROCESSING' THEN 'SENDING'
  WHEN `status` = 'SENT' THEN 'SENT'
  WHEN `status` = 'FAILED' THEN 'DEAD' ELSE 'UNKNOWN' END,
  COALESCE(`retry_count`, 0), UNIX_TIMESTAMP(`created_at`), UNIX_TIMESTAMP(`next_retry_at`), UNIX_TIMESTAMP(NOW(6)), NULL, IF((FIND_IN_SET(@@GLOBAL.read_only, '0,OFF') = 0 OR @@GLOBAL.innodb_read_only), -1, @@server_id), NULL, CASE
  WHEN (((`next_retry_at` IS NOT NULL AND `status` = 'PENDING' AND NOT ((`next_retry_at` IS NULL OR `next_retry_at` <= NOW(6))) AND ((coalesce((`next_retry_at` > `created_at` + INTERVAL 1000000 MICROSECOND AND `next_retry_at` > `updated_at` + INTERVAL 1000000 MICROSECOND), `next_retry_at` > `created_at` + INTERVAL 1000000 MICROSECOND, `next_retry_at` > `updated_at` + INTERVAL 1000000 MICROSECOND)) IS FALSE) AND COALESCE(`retry_count`, 0) = 0) AND (`message_key` IS NOT NULL OR `aggregate_id` IS NOT NULL)) AND ((`status` = 'PENDING' AND `next_retry_at` IS NOT NULL AND (COALESCE(`retry_count`, 0) > 0 OR ((((`next_retry_at` > `updated_at` + INTERVAL 10000 MICROSECOND AND `next_retry_at` <= `updated_at` + INTERVAL 35000000 MICROSECOND) AND (`updated_at` = `created_at` AND MICROSECOND(`updated_at`) <> 0) IS NOT TRUE)) IS TRUE)))) IS NOT TRUE) THEN 1
  WHEN (`next_retry_at` IS NOT NULL AND `status` = 'PENDING' AND COALESCE(`retry_count`, 0) = 0 AND (`next_retry_at` <= `created_at` + INTERVAL 10000 MICROSECOND) IS NOT TRUE) THEN CASE
  WHEN (`next_retry_at` IS NOT NULL AND `status` = 'PENDING' AND ((coalesce((`next_retry_at` > `created_at` + INTERVAL 60000000 MICROSECOND AND `next_retry_at` > `updated_at` + INTERVAL 60000000 MICROSECOND), `next_retry_at` > `created_at` + INTERVAL 60000000 MICROSECOND, `next_retry_at` > `updated_at` + INTERVAL 60000000 MICROSECOND)) IS TRUE) AND COALESCE(`retry_count`, 0) = 0) THEN 2 ELSE 3 END ELSE 0 END
FROM (SELECT `id` AS postrider_n
FROM `shop`.`outbox_event` FORCE INDEX (`idx_publish_scan`)
WHERE (`status` = 'PROCESSING' AND (`updated_at` IS NULL OR `updated_at` <= NOW(6) - INTERVAL 60999999 MICROSECOND AND COALESCE(UNIX_TIMESTAMP(`updated_at`), 0) <= UNIX_TIMESTAMP(NOW(6)) - 60.999999 OR `updated_at` > NOW(6) + INTERVAL 60999999 MICROSECOND AND `updated_at` > FROM_UNIXTIME(UNIX_TIMESTAMP(NOW(6)) - 60.999999) + INTERVAL 60999999 MICROSECOND + INTERVAL 60999999 MICROSECOND))
ORDER BY `id` LIMIT 500) d STRAIGHT_JOIN `shop`.`outbox_event` t FORCE INDEX (`PRIMARY`) ON t.`id` = d.postrider_n
WHERE (`status` = 'PROCESSING' AND (`updated_at` IS NULL OR `updated_at` <= NOW(6) - INTERVAL 60999999 MICROSECOND AND COALESCE(UNIX_TIMESTAMP(`updated_at`), 0) <= UNIX_TIMESTAMP(NOW(6)) - 60.999999 OR `updated_at` > NOW(6) + INTERVAL 60999999 MICROSECOND AND `updated_at` > FROM_UNIXTIME(UNIX_TIMESTAMP(NOW(6)) - 60.999999) + INTERVAL 60999999 MICROSECOND + INTERVAL 60999999 MICROSECOND))
ORDER BY d.postrider_n LIMIT 500;

-- read
SELECT 1, `id`, `event_id`, `aggregate_type`, `aggregate_id`, `event_type`, `topic`, coalesce(CAST(CONVERT(`message_key` USING utf8mb4) AS BINARY), CAST(CONVERT(`aggregate_id` USING utf8mb4) AS BINARY)), `payload`, NULL, CASE
  WHEN (`status` = 'PENDING' AND `next_retry_at` IS NOT NULL AND (COALESCE(`retry_count`, 0) > 0 OR ((((`next_retry_at` > `updated_at` + INTERVAL 10000 MICROSECOND AND `next_retry_at` <= `updated_at` + INTERVAL 35000000 MICROSECOND) AND (`updated_at` = `created_at` AND MICROSECOND(`updated_at`) <> 0) IS NOT TRUE)) IS TRUE))) THEN 'FAILED'
  WHEN `status` = 'PENDING' THEN 'NEW'
  WHEN `status` = 'PROCESSING' THEN 'SENDING'
  WHEN `status` = 'SENT' THEN 'SENT'
  WHEN `status` = 'FAILED' THEN 'DEAD' ELSE 'UNKNOWN' END,
  COALESCE(`retry_count`, 0), UNIX_TIMESTAMP(`created_at`), UNIX_TIMESTAMP(`next_retry_at`), UNIX_TIMESTAMP(NOW(6)), NULL, IF((FIND_IN_SET(@@GLOBAL.read_only, '0,OFF') = 0 OR @@GLOBAL.innodb_read_only), -1, @@server_id), NULL, CASE
  WHEN (((`next_retry_at` IS NOT NULL AND `status` = 'PENDING' AND NOT ((`next_retry_at` IS NULL OR `next_retry_at` <= NOW(6))) AND ((coalesce((`next_retry_at` > `created_at` + INTERVAL 1000000 MICROSECOND AND `next_retry_at` > `updated_at` + INTERVAL 1000000 MICROSECOND), `next_retry_at` > `created_at` + INTERVAL 1000000 MICROSECOND, `next_retry_at` > `updated_at` + INTERVAL 1000000 MICROSECOND)) IS FALSE) AND COALESCE(`retry_count`, 0) = 0) AND (`message_key` IS NOT NULL OR `aggregate_id` IS NOT NULL)) AND ((`status` = 'PENDING' AND `next_retry_at` IS NOT NULL AND (COALESCE(`retry_count`, 0) > 0 OR ((((`next_retry_at` > `updated_at` + INTERVAL 10000 MICROSECOND AND `next_retry_at` <= `updated_at` + INTERVAL 35000000 MICROSECOND) AND (`updated_at` = `created_at` AND MICROSECOND(`updated_at`) <> 0) IS NOT TRUE)) IS TRUE)))) IS NOT TRUE) THEN 1
  WHEN (`next_retry_at` IS NOT NULL AND `status` = 'PENDING' AND COALESCE(`retry_count`, 0) = 0 AND (`next_retry_at` <= `created_at` + INTERVAL 10000 MICROSECOND) IS NOT TRUE) THEN CASE
  WHEN (`next_retry_at` IS NOT NULL AND `status` = 'PENDING' AND ((coalesce((`next_retry_at` > `created_at` + INTERVAL 60000000 MICROSECOND AND `next_retry_at` > `updated_at` + INTERVAL 60000000 MICROSECOND), `next_retry_at` > `created_at` + INTERVAL 60000000 MICROSECOND, `next_retry_at` > `updated_at` + INTERVAL 60000000 MICROSECOND)) IS TRUE) AND COALESCE(`retry_count`, 0) = 0) THEN 2 ELSE 3 END ELSE 0 END
FROM (SELECT `id` AS postrider_n
FROM `shop`.`outbox_event` FORCE INDEX (`idx_publish_scan`)
WHERE `status` = 'PENDING' AND `next_retry_at` <= NOW(6)
ORDER BY `id` LIMIT 500) d STRAIGHT_JOIN `shop`.`outbox_event` t FORCE INDEX (`PRIMARY`) ON t.`id` = d.postrider_n
WHERE `status` = 'PENDING' AND `next_retry_at` <= NOW(6)
ORDER BY d.postrider_n LIMIT 500;

-- read
SELECT 2, `id`, `event_id`, `aggregate_type`, `aggregate_id`, `event_type`, `topic`, coalesce(CAST(CONVERT(`message_key` USING utf8mb4) AS BINARY), CAST(CONVERT(`aggregate_id` USING utf8mb4) AS BINARY)), `payload`, NULL, CASE
  WHEN (`status` = 'PENDING' AND `next_retry_at` IS NOT NULL AND (COALESCE(`retry_count`, 0) > 0 OR ((((`next_retry_at` > `updated_at` + INTERVAL 10000 MICROSECOND AND `next_retry_at` <= `updated_at` + INTERVAL 35000000 MICROSECOND) AND (`updated_at` = `created_at` AND MICROSECOND(`updated_at`) <> 0) IS NOT TRUE)) IS TRUE))) THEN 'FAILED'
  WHEN `status` = 'PENDING' THEN 'NEW'
  WHEN `status` = 'PROCESSING' THEN 'SENDING'
  WHEN `status` = 'SENT' THEN 'SENT'
  WHEN `status` = 'FAILED' THEN 'DEAD' ELSE 'UNKNOWN' END,
  COALESCE(`retry_count`, 0), UNIX_TIMESTAMP(`created_at`), UNIX_TIMESTAMP(`next_retry_at`), UNIX_TIMESTAMP(NOW(6)), NULL, IF((FIND_IN_SET(@@GLOBAL.read_only, '0,OFF') = 0 OR @@GLOBAL.innodb_read_only), -1, @@server_id), NULL, CASE
  WHEN (((`next_retry_at` IS NOT NULL AND `status` = 'PENDING' AND NOT ((`next_retry_at` IS NULL OR `next_retry_at` <= NOW(6))) AND ((coalesce((`next_retry_at` > `created_at` + INTERVAL 1000000 MICROSECOND AND `next_retry_at` > `updated_at` + INTERVAL 1000000 MICROSECOND), `next_retry_at` > `created_at` + INTERVAL 1000000 MICROSECOND, `next_retry_at` > `updated_at` + INTERVAL 1000000 MICROSECOND)) IS FALSE) AND COALESCE(`retry_count`, 0) = 0) AND (`message_key` IS NOT NULL OR `aggregate_id` IS NOT NULL)) AND ((`status` = 'PENDING' AND `next_retry_at` IS NOT NULL AND (COALESCE(`retry_count`, 0) > 0 OR ((((`next_retry_at` > `updated_at` + INTERVAL 10000 MICROSECOND AND `next_retry_at` <= `updated_at` + INTERVAL 35000000 MICROSECOND) AND (`updated_at` = `created_at` AND MICROSECOND(`updated_at`) <> 0) IS NOT TRUE)) IS TRUE)))) IS NOT TRUE) THEN 1
  WHEN (`next_retry_at` IS NOT NULL AND `status` = 'PENDING' AND COALESCE(`retry_count`, 0) = 0 AND (`next_retry_at` <= `created_at` + INTERVAL 10000 MICROSECOND) IS NOT TRUE) THEN CASE
  WHEN (`next_retry_at` IS NOT NULL AND `status` = 'PENDING' AND ((coalesce((`next_retry_at` > `created_at` + INTERVAL 60000000 MICROSECOND AND `next_retry_at` > `updated_at` + INTERVAL 60000000 MICROSECOND), `next_retry_at` > `created_at` + INTERVAL 60000000 MICROSECOND, `next_retry_at` > `updated_at` + INTERVAL 60000000 MICROSECOND)) IS TRUE) AND COALESCE(`retry_count`, 0) = 0) THEN 2 ELSE 3 END ELSE 0 END
FROM (SELECT `id` AS postrider_n
FROM `shop`.`outbox_event` FORCE INDEX (`idx_publish_scan`)
WHERE `next_retry_at` > NOW(6) AND (((`next_retry_at` IS NOT NULL AND `status` = 'PENDING' AND NOT ((`next_retry_at` IS NULL OR `next_retry_at` <= NOW(6))) AND ((coalesce((`next_retry_at` > `created_at` + INTERVAL 1000000 MICROSECOND AND `next_retry_at` > `updated_at` + INTERVAL 1000000 MICROSECOND), `next_retry_at` > `created_at` + INTERVAL 1000000 MICROSECOND, `next_retry_at` > `updated_at` + INTERVAL 1000000 MICROSECOND)) IS FALSE) AND COALESCE(`retry_count`, 0) = 0) AND (`message_key` IS NOT NULL OR `aggregate_id` IS NOT NULL)) AND ((`status` = 'PENDING' AND `next_retry_at` IS NOT NULL AND (COALESCE(`retry_count`, 0) > 0 OR ((((`next_retry_at` > `updated_at` + INTERVAL 10000 MICROSECOND AND `next_retry_at` <= `updated_at` + INTERVAL 35000000 MICROSECOND) AND (`updated_at` = `created_at` AND MICROSECOND(`updated_at`) <> 0) IS NOT TRUE)) IS TRUE)))) IS NOT TRUE)
ORDER BY `id` LIMIT 500) d STRAIGHT_JOIN `shop`.`outbox_event` t FORCE INDEX (`PRIMARY`) ON t.`id` = d.postrider_n
WHERE `next_retry_at` > NOW(6) AND (((`next_retry_at` IS NOT NULL AND `status` = 'PENDING' AND NOT ((`next_retry_at` IS NULL OR `next_retry_at` <= NOW(6))) AND ((coalesce((`next_retry_at` > `created_at` + INTERVAL 1000000 MICROSECOND AND `next_retry_at` > `updated_at` + INTERVAL 1000000 MICROSECOND), `next_retry_at` > `created_at` + INTERVAL 1000000 MICROSECOND, `next_retry_at` > `updated_at` + INTERVAL 1000000 MICROSECOND)) IS FALSE) AND COALESCE(`retry_count`, 0) = 0) AND (`message_key` IS NOT NULL OR `aggregate_id` IS NOT NULL)) AND ((`status` = 'PENDING' AND `next_retry_at` IS NOT NULL AND (COALESCE(`retry_count`, 0) > 0 OR ((((`next_retry_at` > `updated_at` + INTERVAL 10000 MICROSECOND AND `next_retry_at` <= `updated_at` + INTERVAL 35000000 MICROSECOND) AND (`updated_at` = `created_at` AND MICROSECOND(`updated_at`) <> 0) IS NOT TRUE)) IS TRUE)))) IS NOT TRUE)
ORDER BY d.postrider_n LIMIT 500;

-- read
SELECT 3, `id`, `event_id`, `aggregate_type`, `aggregate_id`, `event_type`, `topic`, coalesce(CAST(CONVERT(`message_key` USING utf8mb4) AS BINARY), CAST(CONVERT(`aggregate_id` USING utf8mb4) AS BINARY)), `payload`, NULL, CASE
  WHEN (`status` = 'PENDING' AND `next_retry_at` IS NOT NULL AND (COALESCE(`retry_count`, 0) > 0 OR ((((`next_retry_at` > `updated_at` + INTERVAL 10000 MICROSECOND AND `next_retry_at` <= `updated_at` + INTERVAL 35000000 MICROSECOND) AND (`updated_at` = `created_at` AND MICROSECOND(`updated_at`) <> 0) IS NOT TRUE)) IS TRUE))) THEN 'FAILED'
  WHEN `status` = 'PENDING' THEN 'NEW'
  WHEN `status` = 'PROCESSING' THEN 'SENDING'
  WHEN `status` = 'SENT' THEN 'SENT'
  WHEN `status` = 'FAILED' THEN 'DEAD' ELSE 'UNKNOWN' END,
  COALESCE(`retry_count`, 0), UNIX_TIMESTAMP(`created_at`), UNIX_TIMESTAMP(`next_retry_at`), UNIX_TIMESTAMP(NOW(6)), NULL, IF((FIND_IN_SET(@@GLOBAL.read_only, '0,OFF') = 0 OR @@GLOBAL.innodb_read_only), -1, @@server_id), NULL, CASE
  WHEN (((`next_retry_at` IS NOT NULL AND `status` = 'PENDING' AND NOT ((`next_retry_at` IS NULL OR `next_retry_at` <= NOW(6))) AND ((coalesce((`next_retry_at` > `created_at` + INTERVAL 1000000 MICROSECOND AND `next_retry_at` > `updated_at` + INTERVAL 1000000 MICROSECOND), `next_retry_at` > `created_at` + INTERVAL 1000000 MICROSECOND, `next_retry_at` > `updated_at` + INTERVAL 1000000 MICROSECOND)) IS FALSE) AND COALESCE(`retry_count`, 0) = 0) AND (`message_key` IS NOT NULL OR `aggregate_id` IS NOT NULL)) AND ((`status` = 'PENDING' AND `next_retry_at` IS NOT NULL AND (COALESCE(`retry_count`, 0) > 0 OR ((((`next_retry_at` > `updated_at` + INTERVAL 10000 MICROSECOND AND `next_retry_at` <= `updated_at` + INTERVAL 35000000 MICROSECOND) AND (`updated_at` = `created_at` AND MICROSECOND(`updated_at`) <> 0) IS NOT TRUE)) IS TRUE)))) IS NOT TRUE) THEN 1
  WHEN (`next_retry_at` IS NOT NULL AND `status` = 'PENDING' AND COALESCE(`retry_count`, 0) = 0 AND (`next_retry_at` <= `created_at` + INTERVAL 10000 MICROSECOND) IS NOT TRUE) THEN CASE
  WHEN (`next_retry_at` IS NOT NULL AND `status` = 'PENDING' AND ((coalesce((`next_retry_at` > `created_at` + INTERVAL 60000000 MICROSECOND AND `next_retry_at` > `updated_at` + INTERVAL 60000000 MICROSECOND), `next_retry_at` > `created_at` + INTERVAL 60000000 MICROSECOND, `next_retry_at` > `updated_at` + INTERVAL 60000000 MICROSECOND)) IS TRUE) AND COALESCE(`retry_count`, 0) = 0) THEN 2 ELSE 3 END ELSE 0 END
FROM `shop`.`outbox_event` FORCE INDEX (`idx_publish_scan`)
WHERE `status` = 'PENDING' AND `next_retry_at` IS NULL
ORDER BY `id` LIMIT 500;

-- mark as sent
UPDATE JSON_TABLE(?, '$[*]' COLUMNS ( n DECIMAL(20) PATH '$[0]', was INT PATH '$[1]', claim VARCHAR(32) PATH '$[2]', state INT PATH '$[3]', attempt INT PATH '$[4]', wait BIGINT PATH '$[5]', event BIGINT PATH '$[6]', error VARCHAR(1000) CHARACTER
SET utf8mb4 PATH '$[7]', topic VARCHAR(249) PATH '$[8]', part INT PATH '$[9]', place BIGINT PATH '$[10]')) d STRAIGHT_JOIN `shop`.`outbox_event` t FORCE INDEX (`PRIMARY`) ON t.`id` = d.n AND COALESCE(CRC32(CAST(CONVERT(t.`event_id` USING utf8mb4) AS BINARY)), 0) = d.event
SET t.`next_retry_at` = IF((t.`next_retry_at` IS NOT NULL AND t.`status` = 'PENDING' AND COALESCE(t.`retry_count`, 0) = 0 AND (t.`next_retry_at` <= t.`created_at`) IS NOT TRUE), t.`next_retry_at`, NULL), t.`status` = 'SENT', t.`updated_at` = NOW(0), t.`sent_at` = NOW(0)
WHERE t.`status` = ELT(d.was + 1, 'PENDING', 'PROCESSING', 'SENT', 'PENDING', 'FAILED') AND (t.`next_retry_at` IS NULL OR t.`next_retry_at` <= NOW(6) OR d.was = 1);

-- mark as failed, dead or new
UPDATE JSON_TABLE(?, '$[*]' COLUMNS ( n DECIMAL(20) PATH '$[0]', was INT PATH '$[1]', claim VARCHAR(32) PATH '$[2]', state INT PATH '$[3]', attempt INT PATH '$[4]', wait BIGINT PATH '$[5]', event BIGINT PATH '$[6]', error VARCHAR(1000) CHARACTER
SET utf8mb4 PATH '$[7]', topic VARCHAR(249) PATH '$[8]', part INT PATH '$[9]', place BIGINT PATH '$[10]')) d STRAIGHT_JOIN `shop`.`outbox_event` t FORCE INDEX (`PRIMARY`) ON t.`id` = d.n AND COALESCE(CRC32(CAST(CONVERT(t.`event_id` USING utf8mb4) AS BINARY)), 0) = d.event
SET t.`status` = IF(d.state = 0 AND t.`next_retry_at` IS NOT NULL, 'PENDING', ELT(d.state + 1, 'PENDING', 'PROCESSING', 'SENT', 'PENDING', 'FAILED')), t.`retry_count` = COALESCE(t.`retry_count`, 0) + d.attempt, t.`next_retry_at` = CASE
  WHEN d.state = 3 THEN NOW(6) + INTERVAL d.wait MICROSECOND
  WHEN d.state = 0 THEN t.`next_retry_at` ELSE NULL END,
  t.`updated_at` = NOW(0)
WHERE t.`status` = ELT(d.was + 1, 'PENDING', 'PROCESSING', 'SENT', 'PENDING', 'FAILED') AND (t.`next_retry_at` IS NULL OR t.`next_retry_at` <= NOW(6) OR d.was = 1);

