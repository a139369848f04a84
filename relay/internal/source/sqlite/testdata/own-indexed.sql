-- read
SELECT 0, rowid, CAST("event_id" AS TEXT), CAST("aggregate_type" AS TEXT), CAST("aggregate_id" AS TEXT), CAST("event_type" AS TEXT), CAST("topic" AS TEXT), coalesce(CAST("message_key" AS TEXT), CAST("aggregate_id" AS TEXT)), CASE typeof("payload")
  WHEN 'blob' THEN iif(length("payload") = 0, '', "payload")
  WHEN 'null' THEN NULL ELSE CAST("payload" AS TEXT) END,
  CAST("headers" AS TEXT), CASE
  WHEN "status" = 'NEW' THEN 'NEW'
  WHEN "status" = 'FAILED' THEN 'FAILED'
  WHEN "status" = 'SENDING' THEN 'SENDING'
  WHEN "status" = 'SENT' THEN 'SENT'
  WHEN ("status" = 'DEAD' AND NOT (lower(coalesce("last_error", '')) LIKE 'discarded:%')) THEN 'DEAD'
  WHEN ("status" = 'DEAD' AND (lower(coalesce("last_error", '')) LIKE 'discarded:%')) THEN 'DISCARDED' ELSE 'UNKNOWN' END,
  coalesce(CAST("retry_count" AS INTEGER), 0), CASE
  WHEN typeof("created_at") = 'text' AND CAST("created_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("created_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("created_at") > 100000000000 THEN "created_at" ELSE "created_at" * 1000 END AS INTEGER) END,
  iif("next_retry_at" IS NULL, NULL, CASE
  WHEN typeof("next_retry_at") = 'text' AND CAST("next_retry_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_at") > 100000000000 THEN "next_retry_at" ELSE "next_retry_at" * 1000 END AS INTEGER) END), CAST(round(unixepoch('now', 'subsec') * 1000) AS INTEGER), NULL, 0, NULL, CASE
  WHEN FALSE THEN 1
  WHEN ("next_retry_at" IS NOT NULL AND "status" = 'NEW' AND coalesce(CAST("retry_count" AS INTEGER), 0) = 0 AND (CASE
  WHEN typeof("next_retry_at") = 'text' AND CAST("next_retry_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_at") > 100000000000 THEN "next_retry_at" ELSE "next_retry_at" * 1000 END AS INTEGER) END <= CASE
  WHEN typeof("created_at") = 'text' AND CAST("created_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("created_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("created_at") > 100000000000 THEN "created_at" ELSE "created_at" * 1000 END AS INTEGER) END + 10) IS NOT TRUE) THEN CASE
  WHEN ("next_retry_at" IS NOT NULL AND "status" = 'NEW' AND (((CASE
  WHEN typeof("next_retry_at") = 'text' AND CAST("next_retry_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_at") > 100000000000 THEN "next_retry_at" ELSE "next_retry_at" * 1000 END AS INTEGER) END > CASE
  WHEN typeof("created_at") = 'text' AND CAST("created_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("created_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("created_at") > 100000000000 THEN "created_at" ELSE "created_at" * 1000 END AS INTEGER) END + 1000 AND CASE
  WHEN typeof("next_retry_at") = 'text' AND CAST("next_retry_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_at") > 100000000000 THEN "next_retry_at" ELSE "next_retry_at" * 1000 END AS INTEGER) END > CASE
  WHEN typeof("updated_at") = 'text' AND CAST("updated_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("updated_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("updated_at") > 100000000000 THEN "updated_at" ELSE "updated_at" * 1000 END AS INTEGER) END + 1000)) IS TRUE) AND (coalesce(CAST("retry_count" AS INTEGER), 0) = 0 AND NOT (coalesce("last_error", '') <> ''))) THEN 2 ELSE 3 END ELSE 0 END + CASE
  WHEN (("next_retry_at" IS NOT NULL AND CASE
  WHEN typeof("next_retry_at") = 'text' AND CAST("next_retry_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_at") > 100000000000 THEN "next_retry_at" ELSE "next_retry_at" * 1000 END AS INTEGER) END > CASE
  WHEN typeof("created_at") = 'text' AND CAST("created_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("created_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("created_at") > 100000000000 THEN "created_at" ELSE "created_at" * 1000 END AS INTEGER) END) AND (((("status" = 'NEW' AND coalesce(CAST("retry_count" AS INTEGER), 0) = 0) OR ("status" = 'FAILED' AND coalesce(CAST("retry_count" AS INTEGER), 0) = 0)) AND NOT (coalesce("last_error", '') <> '')) OR ("status" IN ('NEW', 'FAILED') AND ("sent_at" IS NOT NULL AND CASE
  WHEN typeof("sent_at") = 'text' AND CAST("sent_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("sent_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("sent_at") > 100000000000 THEN "sent_at" ELSE "sent_at" * 1000 END AS INTEGER) END > CASE
  WHEN typeof("created_at") = 'text' AND CAST("created_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("created_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("created_at") > 100000000000 THEN "created_at" ELSE "created_at" * 1000 END AS INTEGER) END)))) THEN 4 ELSE 0 END
FROM (SELECT rowid AS postrider_n
FROM "outbox_events" INDEXED BY postrider_scheduled
WHERE ("status" = 'SENDING' AND abs(coalesce(CASE
  WHEN typeof("updated_at") = 'text' AND CAST("updated_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("updated_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("updated_at") > 100000000000 THEN "updated_at" ELSE "updated_at" * 1000 END AS INTEGER) END,
  0) - CAST(round(unixepoch('now', 'subsec') * 1000) AS INTEGER)) >= 60000) AND "next_retry_at" IS NOT NULL AND "next_retry_at" < '9999-12-31T23:59:59.999Z'
ORDER BY rowid LIMIT 500) d CROSS JOIN "outbox_events" t ON t.rowid = d.postrider_n
WHERE ("status" = 'SENDING' AND abs(coalesce(CASE
  WHEN typeof("updated_at") = 'text' AND CAST("updated_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("updated_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("updated_at") > 100000000000 THEN "updated_at" ELSE "updated_at" * 1000 END AS INTEGER) END,
  0) - CAST(round(unixepoch('now', 'subsec') * 1000) AS INTEGER)) >= 60000) AND "next_retry_at" IS NOT NULL AND "next_retry_at" < '9999-12-31T23:59:59.999Z'
ORDER BY d.postrider_n LIMIT 500;

-- read
SELECT 1, rowid, CAST("event_id" AS TEXT), CAST("aggregate_type" AS TEXT), CAST("aggregate_id" AS TEXT), CAST("event_type" AS TEXT), CAST("topic" AS TEXT), coalesce(CAST("message_key" AS TEXT), CAST("aggregate_id" AS TEXT)), CASE typeof("payload")
  WHEN 'blob' THEN iif(length("payload") = 0, '', "payload")
  WHEN 'null' THEN NULL ELSE CAST("payload" AS TEXT) END,
  CAST("headers" AS TEXT), CASE
  WHEN "status" = 'NEW' THEN 'NEW'
  WHEN "status" = 'FAILED' THEN 'FAILED'
  WHEN "status" = 'SENDING' THEN 'SENDING'
  WHEN "status" = 'SENT' THEN 'SENT'
  WHEN ("status" = 'DEAD' AND NOT (lower(coalesce("last_error", '')) LIKE 'discarded:%')) THEN 'DEAD'
  WHEN ("status" = 'DEAD' AND (lower(coalesce("last_error", '')) LIKE 'discarded:%')) THEN 'DISCARDED' ELSE 'UNKNOWN' END,
  coalesce(CAST("retry_count" AS INTEGER), 0), CASE
  WHEN typeof("created_at") = 'text' AND CAST("created_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("created_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("created_at") > 100000000000 THEN "created_at" ELSE "created_at" * 1000 END AS INTEGER) END,
  iif("next_retry_at" IS NULL, NULL, CASE
  WHEN typeof("next_retry_at") = 'text' AND CAST("next_retry_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_at") > 100000000000 THEN "next_retry_at" ELSE "next_retry_at" * 1000 END AS INTEGER) END), CAST(round(unixepoch('now', 'subsec') * 1000) AS INTEGER), NULL, 0, NULL, CASE
  WHEN FALSE THEN 1
  WHEN ("next_retry_at" IS NOT NULL AND "status" = 'NEW' AND coalesce(CAST("retry_count" AS INTEGER), 0) = 0 AND (CASE
  WHEN typeof("next_retry_at") = 'text' AND CAST("next_retry_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_at") > 100000000000 THEN "next_retry_at" ELSE "next_retry_at" * 1000 END AS INTEGER) END <= CASE
  WHEN typeof("created_at") = 'text' AND CAST("created_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("created_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("created_at") > 100000000000 THEN "created_at" ELSE "created_at" * 1000 END AS INTEGER) END + 10) IS NOT TRUE) THEN CASE
  WHEN ("next_retry_at" IS NOT NULL AND "status" = 'NEW' AND (((CASE
  WHEN typeof("next_retry_at") = 'text' AND CAST("next_retry_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_at") > 100000000000 THEN "next_retry_at" ELSE "next_retry_at" * 1000 END AS INTEGER) END > CASE
  WHEN typeof("created_at") = 'text' AND CAST("created_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("created_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("created_at") > 100000000000 THEN "created_at" ELSE "created_at" * 1000 END AS INTEGER) END + 1000 AND CASE
  WHEN typeof("next_retry_at") = 'text' AND CAST("next_retry_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_at") > 100000000000 THEN "next_retry_at" ELSE "next_retry_at" * 1000 END AS INTEGER) END > CASE
  WHEN typeof("updated_at") = 'text' AND CAST("updated_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("updated_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("updated_at") > 100000000000 THEN "updated_at" ELSE "updated_at" * 1000 END AS INTEGER) END + 1000)) IS TRUE) AND (coalesce(CAST("retry_count" AS INTEGER), 0) = 0 AND NOT (coalesce("last_error", '') <> ''))) THEN 2 ELSE 3 END ELSE 0 END + CASE
  WHEN (("next_retry_at" IS NOT NULL AND CASE
  WHEN typeof("next_retry_at") = 'text' AND CAST("next_retry_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_at") > 100000000000 THEN "next_retry_at" ELSE "next_retry_at" * 1000 END AS INTEGER) END > CASE
  WHEN typeof("created_at") = 'text' AND CAST("created_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("created_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("created_at") > 100000000000 THEN "created_at" ELSE "created_at" * 1000 END AS INTEGER) END) AND (((("status" = 'NEW' AND coalesce(CAST("retry_count" AS INTEGER), 0) = 0) OR ("status" = 'FAILED' AND coalesce(CAST("retry_count" AS INTEGER), 0) = 0)) AND NOT (coalesce("last_error", '') <> '')) OR ("status" IN ('NEW', 'FAILED') AND ("sent_at" IS NOT NULL AND CASE
  WHEN typeof("sent_at") = 'text' AND CAST("sent_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("sent_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("sent_at") > 100000000000 THEN "sent_at" ELSE "sent_at" * 1000 END AS INTEGER) END > CASE
  WHEN typeof("created_at") = 'text' AND CAST("created_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("created_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("created_at") > 100000000000 THEN "created_at" ELSE "created_at" * 1000 END AS INTEGER) END)))) THEN 4 ELSE 0 END
FROM (SELECT rowid AS postrider_n
FROM "outbox_events" INDEXED BY postrider_scheduled
WHERE "status" = 'FAILED' AND "next_retry_at" IS NOT NULL AND "next_retry_at" < '9999-12-31T23:59:59.999Z' AND iif("next_retry_at" GLOB '????-??-??T??:??:??.???Z', "next_retry_at" <= strftime('%Y-%m-%dT%H:%M:%fZ', 'now'), coalesce(CASE
  WHEN typeof("next_retry_at") = 'text' AND CAST("next_retry_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_at") > 100000000000 THEN "next_retry_at" ELSE "next_retry_at" * 1000 END AS INTEGER) END,
  0) <= CAST(round(unixepoch('now', 'subsec') * 1000) AS INTEGER))
ORDER BY rowid LIMIT 500) d CROSS JOIN "outbox_events" t ON t.rowid = d.postrider_n
WHERE "status" = 'FAILED' AND "next_retry_at" IS NOT NULL AND "next_retry_at" < '9999-12-31T23:59:59.999Z' AND iif("next_retry_at" GLOB '????-??-??T??:??:??.???Z', "next_retry_at" <= strftime('%Y-%m-%dT%H:%M:%fZ', 'now'), coalesce(CASE
  WHEN typeof("next_retry_at") = 'text' AND CAST("next_retry_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_at") > 100000000000 THEN "next_retry_at" ELSE "next_retry_at" * 1000 END AS INTEGER) END,
  0) <= CAST(round(unixepoch('now', 'subsec') * 1000) AS INTEGER))
ORDER BY d.postrider_n LIMIT 500;

-- read
SELECT 2, rowid, CAST("event_id" AS TEXT), CAST("aggregate_type" AS TEXT), CAST("aggregate_id" AS TEXT), CAST("event_type" AS TEXT), CAST("topic" AS TEXT), coalesce(CAST("message_key" AS TEXT), CAST("aggregate_id" AS TEXT)), CASE typeof("payload")
  WHEN 'blob' THEN iif(length("payload") = 0, '', "payload")
  WHEN 'null' THEN NULL ELSE CAST("payload" AS TEXT) END,
  CAST("headers" AS TEXT), CASE
  WHEN "status" = 'NEW' THEN 'NEW'
  WHEN "status" = 'FAILED' THEN 'FAILED'
  WHEN "status" = 'SENDING' THEN 'SENDING'
  WHEN "status" = 'SENT' THEN 'SENT'
  WHEN ("status" = 'DEAD' AND NOT (lower(coalesce("last_error", '')) LIKE 'discarded:%')) THEN 'DEAD'
  WHEN ("status" = 'DEAD' AND (lower(coalesce("last_error", '')) LIKE 'discarded:%')) THEN 'DISCARDED' ELSE 'UNKNOWN' END,
  coalesce(CAST("retry_count" AS INTEGER), 0), CASE
  WHEN typeof("created_at") = 'text' AND CAST("created_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("created_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("created_at") > 100000000000 THEN "created_at" ELSE "created_at" * 1000 END AS INTEGER) END,
  iif("next_retry_at" IS NULL, NULL, CASE
  WHEN typeof("next_retry_at") = 'text' AND CAST("next_retry_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_at") > 100000000000 THEN "next_retry_at" ELSE "next_retry_at" * 1000 END AS INTEGER) END), CAST(round(unixepoch('now', 'subsec') * 1000) AS INTEGER), NULL, 0, NULL, CASE
  WHEN FALSE THEN 1
  WHEN ("next_retry_at" IS NOT NULL AND "status" = 'NEW' AND coalesce(CAST("retry_count" AS INTEGER), 0) = 0 AND (CASE
  WHEN typeof("next_retry_at") = 'text' AND CAST("next_retry_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_at") > 100000000000 THEN "next_retry_at" ELSE "next_retry_at" * 1000 END AS INTEGER) END <= CASE
  WHEN typeof("created_at") = 'text' AND CAST("created_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("created_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("created_at") > 100000000000 THEN "created_at" ELSE "created_at" * 1000 END AS INTEGER) END + 10) IS NOT TRUE) THEN CASE
  WHEN ("next_retry_at" IS NOT NULL AND "status" = 'NEW' AND (((CASE
  WHEN typeof("next_retry_at") = 'text' AND CAST("next_retry_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_at") > 100000000000 THEN "next_retry_at" ELSE "next_retry_at" * 1000 END AS INTEGER) END > CASE
  WHEN typeof("created_at") = 'text' AND CAST("created_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("created_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("created_at") > 100000000000 THEN "created_at" ELSE "created_at" * 1000 END AS INTEGER) END + 1000 AND CASE
  WHEN typeof("next_retry_at") = 'text' AND CAST("next_retry_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_at") > 100000000000 THEN "next_retry_at" ELSE "next_retry_at" * 1000 END AS INTEGER) END > CASE
  WHEN typeof("updated_at") = 'text' AND CAST("updated_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("updated_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("updated_at") > 100000000000 THEN "updated_at" ELSE "updated_at" * 1000 END AS INTEGER) END + 1000)) IS TRUE) AND (coalesce(CAST("retry_count" AS INTEGER), 0) = 0 AND NOT (coalesce("last_error", '') <> ''))) THEN 2 ELSE 3 END ELSE 0 END + CASE
  WHEN (("next_retry_at" IS NOT NULL AND CASE
  WHEN typeof("next_retry_at") = 'text' AND CAST("next_retry_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_at") > 100000000000 THEN "next_retry_at" ELSE "next_retry_at" * 1000 END AS INTEGER) END > CASE
  WHEN typeof("created_at") = 'text' AND CAST("created_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("created_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("created_at") > 100000000000 THEN "created_at" ELSE "created_at" * 1000 END AS INTEGER) END) AND (((("status" = 'NEW' AND coalesce(CAST("retry_count" AS INTEGER), 0) = 0) OR ("status" = 'FAILED' AND coalesce(CAST("retry_count" AS INTEGER), 0) = 0)) AND NOT (coalesce("last_error", '') <> '')) OR ("status" IN ('NEW', 'FAILED') AND ("sent_at" IS NOT NULL AND CASE
  WHEN typeof("sent_at") = 'text' AND CAST("sent_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("sent_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("sent_at") > 100000000000 THEN "sent_at" ELSE "sent_at" * 1000 END AS INTEGER) END > CASE
  WHEN typeof("created_at") = 'text' AND CAST("created_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("created_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("created_at") > 100000000000 THEN "created_at" ELSE "created_at" * 1000 END AS INTEGER) END)))) THEN 4 ELSE 0 END
FROM (SELECT rowid AS postrider_n
FROM "outbox_events" INDEXED BY postrider_scheduled
WHERE "status" = 'NEW' AND CASE
  WHEN "next_retry_at" GLOB '????-[01][0-9]-[0-3][0-9]T??:??:??.???Z' OR "next_retry_at" GLOB '????-[01][0-9]-[0-3][0-9] ??:??:??' THEN "next_retry_at"
  WHEN "next_retry_at" IS NOT NULL THEN '' END <= strftime('%Y-%m-%dT%H:%M:%fZ', 'now') AND iif("next_retry_at" GLOB '????-??-??T??:??:??.???Z', "next_retry_at" <= strftime('%Y-%m-%dT%H:%M:%fZ', 'now'), coalesce(CASE
  WHEN typeof("next_retry_at") = 'text' AND CAST("next_retry_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_at") > 100000000000 THEN "next_retry_at" ELSE "next_retry_at" * 1000 END AS INTEGER) END,
  0) <= CAST(round(unixepoch('now', 'subsec') * 1000) AS INTEGER))
ORDER BY rowid LIMIT 500) d CROSS JOIN "outbox_events" t ON t.rowid = d.postrider_n
WHERE "status" = 'NEW' AND CASE
  WHEN "next_retry_at" GLOB '????-[01][0-9]-[0-3][0-9]T??:??:??.???Z' OR "next_retry_at" GLOB '????-[01][0-9]-[0-3][0-9] ??:??:??' THEN "next_retry_at"
  WHEN "next_retry_at" IS NOT NULL THEN '' END <= strftime('%Y-%m-%dT%H:%M:%fZ', 'now') AND iif("next_retry_at" GLOB '????-??-??T??:??:??.???Z', "next_retry_at" <= strftime('%Y-%m-%dT%H:%M:%fZ', 'now'), coalesce(CASE
  WHEN typeof("next_retry_at") = 'text' AND CAST("next_retry_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_at") > 100000000000 THEN "next_retry_at" ELSE "next_retry_at" * 1000 END AS INTEGER) END,
  0) <= CAST(round(unixepoch('now', 'subsec') * 1000) AS INTEGER))
ORDER BY d.postrider_n LIMIT 500;

-- read
SELECT 3, rowid, CAST("event_id" AS TEXT), CAST("aggregate_type" AS TEXT), CAST("aggregate_id" AS TEXT), CAST("event_type" AS TEXT), CAST("topic" AS TEXT), coalesce(CAST("message_key" AS TEXT), CAST("aggregate_id" AS TEXT)), CASE typeof("payload")
  WHEN 'blob' THEN iif(length("payload") = 0, '', "payload")
  WHEN 'null' THEN NULL ELSE CAST("payload" AS TEXT) END,
  CAST("headers" AS TEXT), CASE
  WHEN "status" = 'NEW' THEN 'NEW'
  WHEN "status" = 'FAILED' THEN 'FAILED'
  WHEN "status" = 'SENDING' THEN 'SENDING'
  WHEN "status" = 'SENT' THEN 'SENT'
  WHEN ("status" = 'DEAD' AND NOT (lower(coalesce("last_error", '')) LIKE 'discarded:%')) THEN 'DEAD'
  WHEN ("status" = 'DEAD' AND (lower(coalesce("last_error", '')) LIKE 'discarded:%')) THEN 'DISCARDED' ELSE 'UNKNOWN' END,
  coalesce(CAST("retry_count" AS INTEGER), 0), CASE
  WHEN typeof("created_at") = 'text' AND CAST("created_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("created_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("created_at") > 100000000000 THEN "created_at" ELSE "created_at" * 1000 END AS INTEGER) END,
  iif("next_retry_at" IS NULL, NULL, CASE
  WHEN typeof("next_retry_at") = 'text' AND CAST("next_retry_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_at") > 100000000000 THEN "next_retry_at" ELSE "next_retry_at" * 1000 END AS INTEGER) END), CAST(round(unixepoch('now', 'subsec') * 1000) AS INTEGER), NULL, 0, NULL, CASE
  WHEN FALSE THEN 1
  WHEN ("next_retry_at" IS NOT NULL AND "status" = 'NEW' AND coalesce(CAST("retry_count" AS INTEGER), 0) = 0 AND (CASE
  WHEN typeof("next_retry_at") = 'text' AND CAST("next_retry_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_at") > 100000000000 THEN "next_retry_at" ELSE "next_retry_at" * 1000 END AS INTEGER) END <= CASE
  WHEN typeof("created_at") = 'text' AND CAST("created_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("created_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("created_at") > 100000000000 THEN "created_at" ELSE "created_at" * 1000 END AS INTEGER) END + 10) IS NOT TRUE) THEN CASE
  WHEN ("next_retry_at" IS NOT NULL AND "status" = 'NEW' AND (((CASE
  WHEN typeof("next_retry_at") = 'text' AND CAST("next_retry_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_at") > 100000000000 THEN "next_retry_at" ELSE "next_retry_at" * 1000 END AS INTEGER) END > CASE
  WHEN typeof("created_at") = 'text' AND CAST("created_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("created_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("created_at") > 100000000000 THEN "created_at" ELSE "created_at" * 1000 END AS INTEGER) END + 1000 AND CASE
  WHEN typeof("next_retry_at") = 'text' AND CAST("next_retry_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_at") > 100000000000 THEN "next_retry_at" ELSE "next_retry_at" * 1000 END AS INTEGER) END > CASE
  WHEN typeof("updated_at") = 'text' AND CAST("updated_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("updated_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("updated_at") > 100000000000 THEN "updated_at" ELSE "updated_at" * 1000 END AS INTEGER) END + 1000)) IS TRUE) AND (coalesce(CAST("retry_count" AS INTEGER), 0) = 0 AND NOT (coalesce("last_error", '') <> ''))) THEN 2 ELSE 3 END ELSE 0 END + CASE
  WHEN (("next_retry_at" IS NOT NULL AND CASE
  WHEN typeof("next_retry_at") = 'text' AND CAST("next_retry_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_at") > 100000000000 THEN "next_retry_at" ELSE "next_retry_at" * 1000 END AS INTEGER) END > CASE
  WHEN typeof("created_at") = 'text' AND CAST("created_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("created_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("created_at") > 100000000000 THEN "created_at" ELSE "created_at" * 1000 END AS INTEGER) END) AND (((("status" = 'NEW' AND coalesce(CAST("retry_count" AS INTEGER), 0) = 0) OR ("status" = 'FAILED' AND coalesce(CAST("retry_count" AS INTEGER), 0) = 0)) AND NOT (coalesce("last_error", '') <> '')) OR ("status" IN ('NEW', 'FAILED') AND ("sent_at" IS NOT NULL AND CASE
  WHEN typeof("sent_at") = 'text' AND CAST("sent_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("sent_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("sent_at") > 100000000000 THEN "sent_at" ELSE "sent_at" * 1000 END AS INTEGER) END > CASE
  WHEN typeof("created_at") = 'text' AND CAST("created_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("created_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("created_at") > 100000000000 THEN "created_at" ELSE "created_at" * 1000 END AS INTEGER) END)))) THEN 4 ELSE 0 END
FROM "outbox_events" INDEXED BY postrider_scheduled
WHERE "status" = 'NEW' AND CASE
  WHEN "next_retry_at" GLOB '????-[01][0-9]-[0-3][0-9]T??:??:??.???Z' OR "next_retry_at" GLOB '????-[01][0-9]-[0-3][0-9] ??:??:??' THEN "next_retry_at"
  WHEN "next_retry_at" IS NOT NULL THEN '' END IS NULL
ORDER BY rowid LIMIT 500;

-- mark
UPDATE "outbox_events" AS t
SET "status" = iif((postrider_v ->> 3) = 'N' AND "retry_count" > 0, 'FAILED', (postrider_v ->> 2)), "retry_count" = coalesce(CAST("retry_count" AS INTEGER), 0) + (postrider_v ->> 6), "next_retry_at" = CASE (postrider_v ->> 3)
  WHEN 'F' THEN strftime('%Y-%m-%dT%H:%M:%fZ', 'now', (postrider_v ->> 7))
  WHEN 'D' THEN '9999-12-31T23:59:59.999Z'
  WHEN 'N' THEN iif("retry_count" > 0, "next_retry_at", NULL) ELSE NULL END,
  "last_error" = CASE
  WHEN (("next_retry_at" IS NOT NULL AND "status" = 'NEW' AND coalesce(CAST("retry_count" AS INTEGER), 0) = 0 AND (CASE
  WHEN typeof("next_retry_at") = 'text' AND CAST("next_retry_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_at") > 100000000000 THEN "next_retry_at" ELSE "next_retry_at" * 1000 END AS INTEGER) END <= CASE
  WHEN typeof("created_at") = 'text' AND CAST("created_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("created_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("created_at") > 100000000000 THEN "created_at" ELSE "created_at" * 1000 END AS INTEGER) END) IS NOT TRUE) OR "last_error" LIKE '%(was scheduled)') AND ((CASE (postrider_v ->> 3)
  WHEN 'S' THEN NULL ELSE coalesce((postrider_v ->> 8), "last_error") END) LIKE '%(was scheduled)') IS NOT TRUE THEN concat_ws(' ', CASE (postrider_v ->> 3)
  WHEN 'S' THEN NULL ELSE coalesce((postrider_v ->> 8), "last_error") END,
  '(was scheduled)') ELSE CASE (postrider_v ->> 3)
  WHEN 'S' THEN NULL ELSE coalesce((postrider_v ->> 8), "last_error") END END,
  "updated_at" = strftime('%Y-%m-%dT%H:%M:%fZ', 'now'), "sent_at" = CASE (postrider_v ->> 3)
  WHEN 'S' THEN strftime('%Y-%m-%dT%H:%M:%fZ', 'now') ELSE "sent_at" END,
  "kafka_topic" = coalesce((postrider_v ->> 9), "kafka_topic"), "kafka_partition" = coalesce((postrider_v ->> 10), "kafka_partition"), "kafka_offset" = coalesce((postrider_v ->> 11), "kafka_offset")
FROM (SELECT value AS postrider_v
FROM json_each(?))
WHERE t.rowid = (postrider_v ->> 0) AND (CAST(t."event_id" AS TEXT) = (postrider_v ->> 5) OR hex(t."event_id") = (postrider_v ->> 13)) AND iif((postrider_v ->> 3) = 'S', ("status" IN ('NEW', 'FAILED') OR "status" = 'SENDING' OR ("status" = 'DEAD' AND NOT (lower(coalesce("last_error", '')) LIKE 'discarded:%'))), t."status" = (postrider_v ->> 1) AND ("next_retry_at" IS NULL OR iif("next_retry_at" GLOB '????-??-??T??:??:??.???Z', "next_retry_at" <= strftime('%Y-%m-%dT%H:%M:%fZ', 'now'), coalesce(CASE
  WHEN typeof("next_retry_at") = 'text' AND CAST("next_retry_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_at") > 100000000000 THEN "next_retry_at" ELSE "next_retry_at" * 1000 END AS INTEGER) END,
  0) <= CAST(round(unixepoch('now', 'subsec') * 1000) AS INTEGER)) OR "status" = 'SENDING' AND "next_retry_at" IS NOT NULL AND "next_retry_at" < '9999-12-31T23:59:59.999Z'))
RETURNING rowid;

