-- read
SELECT 0, `id`, `event_id`, `aggregate_type`, `aggregate_id`, `event_type`, NULL, CAST(CONVERT(`aggregate_id` USING utf8mb4) AS BINARY), `payload`, `headers`, CASE
  WHEN `status` = 'NEW' THEN 'NEW'
  WHEN `status` = 'FAILED' THEN 'FAILED'
  WHEN `status` = 'SENDING' THEN 'SENDING'
  WHEN `status` = 'SENT' THEN 'SENT'
  WHEN (`status` = 'DEAD' AND NOT (lower(coalesce(`last_error`, '')) LIKE 'discarded:%')) THEN 'DEAD'
  WHEN (`status` = 'DEAD' AND (lower(coalesce(`last_error`, '')) LIKE 'discarded:%')) THEN 'DISCARDED' ELSE 'UNKNOWN' END,
  COALESCE(`retry_count`, 0), UNIX_TIMESTAMP(`created_at`), UNIX_TIMESTAMP(`next_retry_at`), UNIX_TIMESTAMP(NOW(6)), NULL, IF((FIND_IN_SET(@@GLOBAL.read_only, '0,OFF') = 0 OR @@GLOBAL.innodb_read_only), -1, @@server_id), NULL, CASE
  WHEN ((`next_retry_at` IS NOT NULL AND `status` = 'NEW' AND NOT (`next_retry_at` <= NOW(6)) AND ((((`next_retry_at` > `created_at` + INTERVAL 1000000 MICROSECOND) IS FALSE) AND NOT ((`next_retry_at` + INTERVAL 60000000 MICROSECOND >= `created_at`) IS FALSE)) OR (`next_retry_at` <= NOW(6) + INTERVAL 60000000 MICROSECOND AND NOT ((`next_retry_at` > `created_at` + INTERVAL 60000000 MICROSECOND) IS TRUE))) AND (COALESCE(`retry_count`, 0) = 0 AND NOT (coalesce(`last_error`, '') <> ''))) AND `aggregate_id` IS NOT NULL) THEN 1
  WHEN (`next_retry_at` IS NOT NULL AND `status` = 'NEW' AND COALESCE(`retry_count`, 0) = 0 AND (`next_retry_at` <= `created_at` + INTERVAL 10000 MICROSECOND) IS NOT TRUE) THEN CASE
  WHEN (`next_retry_at` IS NOT NULL AND `status` = 'NEW' AND ((`next_retry_at` > `created_at` + INTERVAL 60000000 MICROSECOND) IS TRUE) AND (COALESCE(`retry_count`, 0) = 0 AND NOT (coalesce(`last_error`, '') <> ''))) THEN 2 ELSE 3 END ELSE 0 END + CASE
  WHEN ((`next_retry_at` IS NOT NULL AND `next_retry_at` > `created_at`) AND ((((`status` = 'NEW' AND COALESCE(`retry_count`, 0) = 0) OR (`status` = 'FAILED' AND COALESCE(`retry_count`, 0) = 0)) AND NOT (coalesce(`last_error`, '') <> '')) OR (`status` IN ('NEW', 'FAILED') AND (`sent_at` IS NOT NULL AND `sent_at` > `created_at`)))) THEN 4 ELSE 0 END
FROM (SELECT `id` AS postrider_n
FROM `shop`.`outbox_events` FORCE INDEX (`idx_outbox_status_next_retry`)
WHERE (`status` = 'SENDING' AND (`next_retry_at` IS NULL OR `next_retry_at` <= NOW(6) - INTERVAL 60999999 MICROSECOND AND COALESCE(UNIX_TIMESTAMP(`next_retry_at`), 0) <= UNIX_TIMESTAMP(NOW(6)) - 60.999999 OR `next_retry_at` > NOW(6) + INTERVAL 60999999 MICROSECOND AND `next_retry_at` > FROM_UNIXTIME(UNIX_TIMESTAMP(NOW(6)) - 60.999999) + INTERVAL 60999999 MICROSECOND + INTERVAL 60999999 MICROSECOND))
ORDER BY `id` LIMIT 500) d STRAIGHT_JOIN `shop`.`outbox_events` t FORCE INDEX (`PRIMARY`) ON t.`id` = d.postrider_n
WHERE (`status` = 'SENDING' AND (`next_retry_at` IS NULL OR `next_retry_at` <= NOW(6) - INTERVAL 60999999 MICROSECOND AND COALESCE(UNIX_TIMESTAMP(`next_retry_at`), 0) <= UNIX_TIMESTAMP(NOW(6)) - 60.999999 OR `next_retry_at` > NOW(6) + INTERVAL 60999999 MICROSECOND AND `next_retry_at` > FROM_UNIXTIME(UNIX_TIMESTAMP(NOW(6)) - 60.999999) + INTERVAL 60999999 MICROSECOND + INTERVAL 60999999 MICROSECOND))
ORDER BY d.postrider_n LIMIT 500;

-- read
SELECT 1, `id`, `event_id`, `aggregate_type`, `aggregate_id`, `event_type`, NULL, CAST(CONVERT(`aggregate_id` USING utf8mb4) AS BINARY), `payload`, `headers`, CASE
  WHEN `status` = 'NEW' THEN 'NEW'
  WHEN `status` = 'FAILED' THEN 'FAILED'
  WHEN `status` = 'SENDING' THEN 'SENDING'
  WHEN `status` = 'SENT' THEN 'SENT'
  WHEN (`status` = 'DEAD' AND NOT (lower(coalesce(`last_error`, '')) LIKE 'discarded:%')) THEN 'DEAD'
  WHEN (`status` = 'DEAD' AND (lower(coalesce(`last_error`, '')) LIKE 'discarded:%')) THEN 'DISCARDED' ELSE 'UNKNOWN' END,
  COALESCE(`retry_count`, 0), UNIX_TIMESTAMP(`created_at`), UNIX_TIMESTAMP(`next_retry_at`), UNIX_TIMESTAMP(NOW(6)), NULL, IF((FIND_IN_SET(@@GLOBAL.read_only, '0,OFF') = 0 OR @@GLOBAL.innodb_read_only), -1, @@server_id), NULL, CASE
  WHEN ((`next_retry_at` IS NOT NULL AND `status` = 'NEW' AND NOT (`next_retry_at` <= NOW(6)) AND ((((`next_retry_at` > `created_at` + INTERVAL 1000000 MICROSECOND) IS FALSE) AND NOT ((`next_retry_at` + INTERVAL 60000000 MICROSECOND >= `created_at`) IS FALSE)) OR (`next_retry_at` <= NOW(6) + INTERVAL 60000000 MICROSECOND AND NOT ((`next_retry_at` > `created_at` + INTERVAL 60000000 MICROSECOND) IS TRUE))) AND (COALESCE(`retry_count`, 0) = 0 AND NOT (coalesce(`last_error`, '') <> ''))) AND `aggregate_id` IS NOT NULL) THEN 1
  WHEN (`next_retry_at` IS NOT NULL AND `status` = 'NEW' AND COALESCE(`retry_count`, 0) = 0 AND (`next_retry_at` <= `created_at` + INTERVAL 10000 MICROSECOND) IS NOT TRUE) THEN CASE
  WHEN (`next_retry_at` IS NOT NULL AND `status` = 'NEW' AND ((`next_retry_at` > `created_at` + INTERVAL 60000000 MICROSECOND) IS TRUE) AND (COALESCE(`retry_count`, 0) = 0 AND NOT (coalesce(`last_error`, '') <> ''))) THEN 2 ELSE 3 END ELSE 0 END + CASE
  WHEN ((`next_retry_at` IS NOT NULL AND `next_retry_at` > `created_at`) AND ((((`status` = 'NEW' AND COALESCE(`retry_count`, 0) = 0) OR (`status` = 'FAILED' AND COALESCE(`retry_count`, 0) = 0)) AND NOT (coalesce(`last_error`, '') <> '')) OR (`status` IN ('NEW', 'FAILED') AND (`sent_at` IS NOT NULL AND `sent_at` > `created_at`)))) THEN 4 ELSE 0 END
FROM (SELECT `id` AS postrider_n
FROM `shop`.`outbox_events` FORCE INDEX (`idx_outbox_status_next_retry`)
WHERE `status` = 'FAILED' AND `next_retry_at` <= NOW(6)
ORDER BY `id` LIMIT 500) d STRAIGHT_JOIN `shop`.`outbox_events` t FORCE INDEX (`PRIMARY`) ON t.`id` = d.postrider_n
WHERE `status` = 'FAILED' AND `next_retry_at` <= NOW(6)
ORDER BY d.postrider_n LIMIT 500;

-- read
SELECT 2, `id`, `event_id`, `aggregate_type`, `aggregate_id`, `event_type`, NULL, CAST(CONVERT(`aggregate_id` USING utf8mb4) AS BINARY), `payload`, `headers`, CASE
  WHEN `status` = 'NEW' THEN 'NEW'
  WHEN `status` = 'FAILED' THEN 'FAILED'
  WHEN `status` = 'SENDING' THEN 'SENDING'
  WHEN `status` = 'SENT' THEN 'SENT'
  WHEN (`status` = 'DEAD' AND NOT (lower(coalesce(`last_error`, '')) LIKE 'discarded:%')) THEN 'DEAD'
  WHEN (`status` = 'DEAD' AND (lower(coalesce(`last_error`, '')) LIKE 'discarded:%')) THEN 'DISCARDED' ELSE 'UNKNOWN' END,
  COALESCE(`retry_count`, 0), UNIX_TIMESTAMP(`created_at`), UNIX_TIMESTAMP(`next_retry_at`), UNIX_TIMESTAMP(NOW(6)), NULL, IF((FIND_IN_SET(@@GLOBAL.read_only, '0,OFF') = 0 OR @@GLOBAL.innodb_read_only), -1, @@server_id), NULL, CASE
  WHEN ((`next_retry_at` IS NOT NULL AND `status` = 'NEW' AND NOT (`next_retry_at` <= NOW(6)) AND ((((`next_retry_at` > `created_at` + INTERVAL 1000000 MICROSECOND) IS FALSE) AND NOT ((`next_retry_at` + INTERVAL 60000000 MICROSECOND >= `created_at`) IS FALSE)) OR (`next_retry_at` <= NOW(6) + INTERVAL 60000000 MICROSECOND AND NOT ((`next_retry_at` > `created_at` + INTERVAL 60000000 MICROSECOND) IS TRUE))) AND (COALESCE(`retry_count`, 0) = 0 AND NOT (coalesce(`last_error`, '') <> ''))) AND `aggregate_id` IS NOT NULL) THEN 1
  WHEN (`next_retry_at` IS NOT NULL AND `status` = 'NEW' AND COALESCE(`retry_count`, 0) = 0 AND (`next_retry_at` <= `created_at` + INTERVAL 10000 MICROSECOND) IS NOT TRUE) THEN CASE
  WHEN (`next_retry_at` IS NOT NULL AND `status` = 'NEW' AND ((`next_retry_at` > `created_at` + INTERVAL 60000000 MICROSECOND) IS TRUE) AND (COALESCE(`retry_count`, 0) = 0 AND NOT (coalesce(`last_error`, '') <> ''))) THEN 2 ELSE 3 END ELSE 0 END + CASE
  WHEN ((`next_retry_at` IS NOT NULL AND `next_retry_at` > `created_at`) AND ((((`status` = 'NEW' AND COALESCE(`retry_count`, 0) = 0) OR (`status` = 'FAILED' AND COALESCE(`retry_count`, 0) = 0)) AND NOT (coalesce(`last_error`, '') <> '')) OR (`status` IN ('NEW', 'FAILED') AND (`sent_at` IS NOT NULL AND `sent_at` > `created_at`)))) THEN 4 ELSE 0 END
FROM (SELECT `id` AS postrider_n
FROM `shop`.`outbox_events` FORCE INDEX (`idx_outbox_status_next_retry`)
WHERE `next_retry_at` > NOW(6) AND ((`next_retry_at` IS NOT NULL AND `status` = 'NEW' AND NOT (`next_retry_at` <= NOW(6)) AND ((((`next_retry_at` > `created_at` + INTERVAL 1000000 MICROSECOND) IS FALSE) AND NOT ((`next_retry_at` + INTERVAL 60000000 MICROSECOND >= `created_at`) IS FALSE)) OR (`next_retry_at` <= NOW(6) + INTERVAL 60000000 MICROSECOND AND NOT ((`next_retry_at` > `created_at` + INTERVAL 60000000 MICROSECOND) IS TRUE))) AND (COALESCE(`retry_count`, 0) = 0 AND NOT (coalesce(`last_error`, '') <> ''))) AND `aggregate_id` IS NOT NULL)
ORDER BY `id` LIMIT 500) d STRAIGHT_JOIN `shop`.`outbox_events` t FORCE INDEX (`PRIMARY`) ON t.`id` = d.postrider_n
WHERE `next_retry_at` > NOW(6) AND ((`next_retry_at` IS NOT NULL AND `status` = 'NEW' AND NOT (`next_retry_at` <= NOW(6)) AND ((((`next_retry_at` > `created_at` + INTERVAL 1000000 MICROSECOND) IS FALSE) AND NOT ((`next_retry_at` + INTERVAL 60000000 MICROSECOND >= `created_at`) IS FALSE)) OR (`next_retry_at` <= NOW(6) + INTERVAL 60000000 MICROSECOND AND NOT ((`next_retry_at` > `created_at` + INTERVAL 60000000 MICROSECOND) IS TRUE))) AND (COALESCE(`retry_count`, 0) = 0 AND NOT (coalesce(`last_error`, '') <> ''))) AND `aggregate_id` IS NOT NULL)
ORDER BY d.postrider_n LIMIT 500;

-- read
SELECT 3, `id`, `event_id`, `aggregate_type`, `aggregate_id`, `event_type`, NULL, CAST(CONVERT(`aggregate_id` USING utf8mb4) AS BINARY), `payload`, `headers`, CASE
  WHEN `status` = 'NEW' THEN 'NEW'
  WHEN `status` = 'FAILED' THEN 'FAILED'
  WHEN `status` = 'SENDING' THEN 'SENDING'
  WHEN `status` = 'SENT' THEN 'SENT'
  WHEN (`status` = 'DEAD' AND NOT (lower(coalesce(`last_error`, '')) LIKE 'discarded:%')) THEN 'DEAD'
  WHEN (`status` = 'DEAD' AND (lower(coalesce(`last_error`, '')) LIKE 'discarded:%')) THEN 'DISCARDED' ELSE 'UNKNOWN' END,
  COALESCE(`retry_count`, 0), UNIX_TIMESTAMP(`created_at`), UNIX_TIMESTAMP(`next_retry_at`), UNIX_TIMESTAMP(NOW(6)), NULL, IF((FIND_IN_SET(@@GLOBAL.read_only, '0,OFF') = 0 OR @@GLOBAL.innodb_read_only), -1, @@server_id), NULL, CASE
  WHEN ((`next_retry_at` IS NOT NULL AND `status` = 'NEW' AND NOT (`next_retry_at` <= NOW(6)) AND ((((`next_retry_at` > `created_at` + INTERVAL 1000000 MICROSECOND) IS FALSE) AND NOT ((`next_retry_at` + INTERVAL 60000000 MICROSECOND >= `created_at`) IS FALSE)) OR (`next_retry_at` <= NOW(6) + INTERVAL 60000000 MICROSECOND AND NOT ((`next_retry_at` > `created_at` + INTERVAL 60000000 MICROSECOND) IS TRUE))) AND (COALESCE(`retry_count`, 0) = 0 AND NOT (coalesce(`last_error`, '') <> ''))) AND `aggregate_id` IS NOT NULL) THEN 1
  WHEN (`next_retry_at` IS NOT NULL AND `status` = 'NEW' AND COALESCE(`retry_count`, 0) = 0 AND (`next_retry_at` <= `created_at` + INTERVAL 10000 MICROSECOND) IS NOT TRUE) THEN CASE
  WHEN (`next_retry_at` IS NOT NULL AND `status` = 'NEW' AND ((`next_retry_at` > `created_at` + INTERVAL 60000000 MICROSECOND) IS TRUE) AND (COALESCE(`retry_count`, 0) = 0 AND NOT (coalesce(`last_error`, '') <> ''))) THEN 2 ELSE 3 END ELSE 0 END + CASE
  WHEN ((`next_retry_at` IS NOT NULL AND `next_retry_at` > `created_at`) AND ((((`status` = 'NEW' AND COALESCE(`retry_count`, 0) = 0) OR (`status` = 'FAILED' AND COALESCE(`retry_count`, 0) = 0)) AND NOT (coalesce(`last_error`, '') <> '')) OR (`status` IN ('NEW', 'FAILED') AND (`sent_at` IS NOT NULL AND `sent_at` > `created_at`)))) THEN 4 ELSE 0 END
FROM (SELECT `id` AS postrider_n
FROM `shop`.`outbox_events` FORCE INDEX (`idx_outbox_status_next_retry`)
WHERE `status` = 'NEW' AND `next_retry_at` <= NOW(6)
ORDER BY `id` LIMIT 500) d STRAIGHT_JOIN `shop`.`outbox_events` t FORCE INDEX (`PRIMARY`) ON t.`id` = d.postrider_n
WHERE `status` = 'NEW' AND `next_retry_at` <= NOW(6)
ORDER BY d.postrider_n LIMIT 500;

-- mark as sent
UPDATE JSON_TABLE(?, '$[*]' COLUMNS ( n DECIMAL(20) PATH '$[0]', was INT PATH '$[1]', claim VARCHAR(32) PATH '$[2]', state INT PATH '$[3]', attempt INT PATH '$[4]', wait BIGINT PATH '$[5]', event BIGINT PATH '$[6]', error VARCHAR(1000) CHARACTER
SET utf8mb4 PATH '$[7]', topic VARCHAR(249) PATH '$[8]', part INT PATH '$[9]', place BIGINT PATH '$[10]')) d STRAIGHT_JOIN `shop`.`outbox_events` t FORCE INDEX (`PRIMARY`) ON t.`id` = d.n AND COALESCE(CRC32(CAST(CONVERT(t.`event_id` USING utf8mb4) AS BINARY)), 0) = d.event
SET t.`status` = 'SENT', t.`sent_at` = NOW(0)
WHERE t.`status` = ELT(d.was + 1, 'NEW', 'SENDING', 'SENT', 'FAILED', 'DEAD') AND (t.`next_retry_at` IS NULL OR t.`next_retry_at` <= NOW(6) OR d.was = 1);

-- mark as failed, dead or new
UPDATE JSON_TABLE(?, '$[*]' COLUMNS ( n DECIMAL(20) PATH '$[0]', was INT PATH '$[1]', claim VARCHAR(32) PATH '$[2]', state INT PATH '$[3]', attempt INT PATH '$[4]', wait BIGINT PATH '$[5]', event BIGINT PATH '$[6]', error VARCHAR(1000) CHARACTER
SET utf8mb4 PATH '$[7]', topic VARCHAR(249) PATH '$[8]', part INT PATH '$[9]', place BIGINT PATH '$[10]')) d STRAIGHT_JOIN `shop`.`outbox_events` t FORCE INDEX (`PRIMARY`) ON t.`id` = d.n AND COALESCE(CRC32(CAST(CONVERT(t.`event_id` USING utf8mb4) AS BINARY)), 0) = d.event
SET t.`last_error` = COALESCE(CONVERT(d.error USING utf8mb3), t.`last_error`), t.`status` = IF(d.state = 0 AND t.`retry_count` > 0, 'FAILED', ELT(d.state + 1, 'NEW', 'SENDING', 'SENT', 'FAILED', 'DEAD')), t.`retry_count` = COALESCE(t.`retry_count`, 0) + d.attempt, t.`next_retry_at` = CASE
  WHEN d.state = 3 THEN NOW(6) + INTERVAL d.wait MICROSECOND
  WHEN d.state = 0 THEN t.`next_retry_at` ELSE t.`next_retry_at` END
WHERE t.`status` = ELT(d.was + 1, 'NEW', 'SENDING', 'SENT', 'FAILED', 'DEAD') AND (t.`next_retry_at` IS NULL OR t.`next_retry_at` <= NOW(6) OR d.was = 1);

