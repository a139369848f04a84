-- read
SELECT 0, rowid, CAST("event_id" AS TEXT), CAST("aggregate_type" AS TEXT), CAST("aggregate_id" AS TEXT), CAST("event_type" AS TEXT), CAST("topic" AS TEXT), coalesce(CAST("message_key" AS TEXT), CAST("aggregate_id" AS TEXT)), CASE typeof("payload")
  WHEN 'blob' THEN iif(length("payload") = 0, '', "payload")
  WHEN 'null' THEN NULL ELSE CAST("payload" AS TEXT) END,
  NULL, CASE
  WHEN ("status" = 'PENDING' AND "next_retry_time" IS NOT NULL AND (coalesce(CAST("retry_count" AS INTEGER), 0) > 0 OR ((((CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END > CASE
  WHEN typeof("updated_at") = 'text' AND CAST("updated_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("updated_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("updated_at") > 100000000000 THEN "updated_at" ELSE "updated_at" * 1000 END AS INTEGER) END + 10 AND CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END <= CASE
  WHEN typeof("updated_at") = 'text' AND CAST("updated_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("updated_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("updated_at") > 100000000000 THEN "updated_at" ELSE "updated_at" * 1000 END AS INTEGER) END + 35000) AND (CASE
  WHEN typeof("updated_at") = 'text' AND CAST("updated_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("updated_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("updated_at") > 100000000000 THEN "updated_at" ELSE "updated_at" * 1000 END AS INTEGER) END = CASE
  WHEN typeof("created_at") = 'text' AND CAST("created_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("created_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("created_at") > 100000000000 THEN "created_at" ELSE "created_at" * 1000 END AS INTEGER) END AND CASE
  WHEN typeof("updated_at") = 'text' AND CAST("updated_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("updated_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("updated_at") > 100000000000 THEN "updated_at" ELSE "updated_at" * 1000 END AS INTEGER) END % 1000 <> 0) IS NOT TRUE)) IS TRUE))) THEN 'FAILED'
  WHEN "status" = 'PENDING' THEN 'NEW'
  WHEN "status" = 'PROCESSING' THEN 'SENDING'
  WHEN "status" = 'SENT' THEN 'SENT'
  WHEN "status" = 'FAILED' THEN 'DEAD' ELSE 'UNKNOWN' END,
  coalesce(CAST("retry_count" AS INTEGER), 0), CASE
  WHEN typeof("created_at") = 'text' AND CAST("created_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("created_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("created_at") > 100000000000 THEN "created_at" ELSE "created_at" * 1000 END AS INTEGER) END,
  iif("next_retry_time" IS NULL, NULL, CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END), CAST(round(unixepoch('now', 'subsec') * 1000) AS INTEGER), NULL, 0, NULL, CASE
  WHEN ((("next_retry_time" IS NOT NULL AND "status" = 'PENDING' AND NOT (coalesce(CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END,
  0) <= CAST(round(unixepoch('now', 'subsec') * 1000) AS INTEGER)) AND ((((coalesce((CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END > CASE
  WHEN typeof("created_at") = 'text' AND CAST("created_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("created_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("created_at") > 100000000000 THEN "created_at" ELSE "created_at" * 1000 END AS INTEGER) END + 1000 AND CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END > CASE
  WHEN typeof("updated_at") = 'text' AND CAST("updated_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("updated_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("updated_at") > 100000000000 THEN "updated_at" ELSE "updated_at" * 1000 END AS INTEGER) END + 1000), CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END > CASE
  WHEN typeof("created_at") = 'text' AND CAST("created_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("created_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("created_at") > 100000000000 THEN "created_at" ELSE "created_at" * 1000 END AS INTEGER) END + 1000, CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END > CASE
  WHEN typeof("updated_at") = 'text' AND CAST("updated_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("updated_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("updated_at") > 100000000000 THEN "updated_at" ELSE "updated_at" * 1000 END AS INTEGER) END + 1000)) IS FALSE) AND NOT ((coalesce((CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END + 60000 >= CASE
  WHEN typeof("created_at") = 'text' AND CAST("created_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("created_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("created_at") > 100000000000 THEN "created_at" ELSE "created_at" * 1000 END AS INTEGER) END AND CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END + 60000 >= CASE
  WHEN typeof("updated_at") = 'text' AND CAST("updated_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("updated_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("updated_at") > 100000000000 THEN "updated_at" ELSE "updated_at" * 1000 END AS INTEGER) END), CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END + 60000 >= CASE
  WHEN typeof("created_at") = 'text' AND CAST("created_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("created_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("created_at") > 100000000000 THEN "created_at" ELSE "created_at" * 1000 END AS INTEGER) END,
  CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END + 60000 >= CASE
  WHEN typeof("updated_at") = 'text' AND CAST("updated_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("updated_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("updated_at") > 100000000000 THEN "updated_at" ELSE "updated_at" * 1000 END AS INTEGER) END)) IS FALSE)) OR (CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END <= CAST(round(unixepoch('now', 'subsec') * 1000) AS INTEGER) + 60000 AND NOT ((coalesce((CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END > CASE
  WHEN typeof("created_at") = 'text' AND CAST("created_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("created_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("created_at") > 100000000000 THEN "created_at" ELSE "created_at" * 1000 END AS INTEGER) END + 60000 AND CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END > CASE
  WHEN typeof("updated_at") = 'text' AND CAST("updated_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("updated_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("updated_at") > 100000000000 THEN "updated_at" ELSE "updated_at" * 1000 END AS INTEGER) END + 60000), CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END > CASE
  WHEN typeof("created_at") = 'text' AND CAST("created_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("created_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("created_at") > 100000000000 THEN "created_at" ELSE "created_at" * 1000 END AS INTEGER) END + 60000, CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END > CASE
  WHEN typeof("updated_at") = 'text' AND CAST("updated_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("updated_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("updated_at") > 100000000000 THEN "updated_at" ELSE "updated_at" * 1000 END AS INTEGER) END + 60000)) IS TRUE))) AND coalesce(CAST("retry_count" AS INTEGER), 0) = 0) AND ("message_key" IS NOT NULL OR "aggregate_id" IS NOT NULL)) AND (("status" = 'PENDING' AND "next_retry_time" IS NOT NULL AND (coalesce(CAST("retry_count" AS INTEGER), 0) > 0 OR ((((CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END > CASE
  WHEN typeof("updated_at") = 'text' AND CAST("updated_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("updated_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("updated_at") > 100000000000 THEN "updated_at" ELSE "updated_at" * 1000 END AS INTEGER) END + 10 AND CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END <= CASE
  WHEN typeof("updated_at") = 'text' AND CAST("updated_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("updated_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("updated_at") > 100000000000 THEN "updated_at" ELSE "updated_at" * 1000 END AS INTEGER) END + 35000) AND (CASE
  WHEN typeof("updated_at") = 'text' AND CAST("updated_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("updated_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("updated_at") > 100000000000 THEN "updated_at" ELSE "updated_at" * 1000 END AS INTEGER) END = CASE
  WHEN typeof("created_at") = 'text' AND CAST("created_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("created_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("created_at") > 100000000000 THEN "created_at" ELSE "created_at" * 1000 END AS INTEGER) END AND CASE
  WHEN typeof("updated_at") = 'text' AND CAST("updated_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("updated_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("updated_at") > 100000000000 THEN "updated_at" ELSE "updated_at" * 1000 END AS INTEGER) END % 1000 <> 0) IS NOT TRUE)) IS TRUE)))) IS NOT TRUE) THEN 1
  WHEN ("next_retry_time" IS NOT NULL AND "status" = 'PENDING' AND coalesce(CAST("retry_count" AS INTEGER), 0) = 0 AND (CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END <= CASE
  WHEN typeof("created_at") = 'text' AND CAST("created_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("created_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("created_at") > 100000000000 THEN "created_at" ELSE "created_at" * 1000 END AS INTEGER) END + 10) IS NOT TRUE) THEN CASE
  WHEN ("next_retry_time" IS NOT NULL AND "status" = 'PENDING' AND ((coalesce((CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END > CASE
  WHEN typeof("created_at") = 'text' AND CAST("created_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("created_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("created_at") > 100000000000 THEN "created_at" ELSE "created_at" * 1000 END AS INTEGER) END + 60000 AND CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END > CASE
  WHEN typeof("updated_at") = 'text' AND CAST("updated_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("updated_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("updated_at") > 100000000000 THEN "updated_at" ELSE "updated_at" * 1000 END AS INTEGER) END + 60000), CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END > CASE
  WHEN typeof("created_at") = 'text' AND CAST("created_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("created_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("created_at") > 100000000000 THEN "created_at" ELSE "created_at" * 1000 END AS INTEGER) END + 60000, CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END > CASE
  WHEN typeof("updated_at") = 'text' AND CAST("updated_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("updated_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("updated_at") > 100000000000 THEN "updated_at" ELSE "updated_at" * 1000 END AS INTEGER) END + 60000)) IS TRUE) AND coalesce(CAST("retry_count" AS INTEGER), 0) = 0) THEN 2 ELSE 3 END ELSE 0 END + CASE
  WHEN (("next_retry_time" IS NOT NULL AND CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END > CASE
  WHEN typeof("created_at") = 'text' AND CAST("created_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("created_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("created_at") > 100000000000 THEN "created_at" ELSE "created_at" * 1000 END AS INTEGER) END) AND (((("status" = 'PENDING' AND coalesce(CAST("retry_count" AS INTEGER), 0) = 0) AND (CASE
  WHEN typeof("updated_at") = 'text' AND CAST("updated_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("updated_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("updated_at") > 100000000000 THEN "updated_at" ELSE "updated_at" * 1000 END AS INTEGER) END = CASE
  WHEN typeof("created_at") = 'text' AND CAST("created_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("created_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("created_at") > 100000000000 THEN "created_at" ELSE "created_at" * 1000 END AS INTEGER) END OR NOT ((((CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END > CASE
  WHEN typeof("updated_at") = 'text' AND CAST("updated_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("updated_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("updated_at") > 100000000000 THEN "updated_at" ELSE "updated_at" * 1000 END AS INTEGER) END + 10 AND CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END <= CASE
  WHEN typeof("updated_at") = 'text' AND CAST("updated_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("updated_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("updated_at") > 100000000000 THEN "updated_at" ELSE "updated_at" * 1000 END AS INTEGER) END + 35000) AND (CASE
  WHEN typeof("updated_at") = 'text' AND CAST("updated_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("updated_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("updated_at") > 100000000000 THEN "updated_at" ELSE "updated_at" * 1000 END AS INTEGER) END = CASE
  WHEN typeof("created_at") = 'text' AND CAST("created_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("created_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("created_at") > 100000000000 THEN "created_at" ELSE "created_at" * 1000 END AS INTEGER) END AND CASE
  WHEN typeof("updated_at") = 'text' AND CAST("updated_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("updated_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("updated_at") > 100000000000 THEN "updated_at" ELSE "updated_at" * 1000 END AS INTEGER) END % 1000 <> 0) IS NOT TRUE)) IS TRUE))) OR (("status" = 'PENDING' AND coalesce(CAST("retry_count" AS INTEGER), 0) = 1) AND ((CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END <= CASE
  WHEN typeof("updated_at") = 'text' AND CAST("updated_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("updated_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("updated_at") > 100000000000 THEN "updated_at" ELSE "updated_at" * 1000 END AS INTEGER) END + 10) IS TRUE))) OR ("status" = 'PENDING' AND ("sent_at" IS NOT NULL AND CASE
  WHEN typeof("sent_at") = 'text' AND CAST("sent_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("sent_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("sent_at") > 100000000000 THEN "sent_at" ELSE "sent_at" * 1000 END AS INTEGER) END > CASE
  WHEN typeof("created_at") = 'text' AND CAST("created_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("created_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("created_at") > 100000000000 THEN "created_at" ELSE "created_at" * 1000 END AS INTEGER) END)))) THEN 4 ELSE 0 END
FROM (SELECT rowid AS postrider_n
FROM "outbox_event" INDEXED BY "idx_publish_scan"
WHERE ("status" = 'PROCESSING' AND abs(coalesce(CASE
  WHEN typeof("updated_at") = 'text' AND CAST("updated_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("updated_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("updated_at") > 100000000000 THEN "updated_at" ELSE "updated_at" * 1000 END AS INTEGER) END,
  0) - CAST(round(unixepoch('now', 'subsec') * 1000) AS INTEGER)) >= 60000)
ORDER BY rowid LIMIT 500) d CROSS JOIN "outbox_event" t ON t.rowid = d.postrider_n
WHERE ("status" = 'PROCESSING' AND abs(coalesce(CASE
  WHEN typeof("updated_at") = 'text' AND CAST("updated_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("updated_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("updated_at") > 100000000000 THEN "updated_at" ELSE "updated_at" * 1000 END AS INTEGER) END,
  0) - CAST(round(unixepoch('now', 'subsec') * 1000) AS INTEGER)) >= 60000)
ORDER BY d.postrider_n LIMIT 500;

-- read
SELECT 1, rowid, CAST("event_id" AS TEXT), CAST("aggregate_type" AS TEXT), CAST("aggregate_id" AS TEXT), CAST("event_type" AS TEXT), CAST("topic" AS TEXT), coalesce(CAST("message_key" AS TEXT), CAST("aggregate_id" AS TEXT)), CASE typeof("payload")
  WHEN 'blob' THEN iif(length("payload") = 0, '', "payload")
  WHEN 'null' THEN NULL ELSE CAST("payload" AS TEXT) END,
  NULL, CASE
  WHEN ("status" = 'PENDING' AND "next_retry_time" IS NOT NULL AND (coalesce(CAST("retry_count" AS INTEGER), 0) > 0 OR ((((CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END > CASE
  WHEN typeof("updated_at") = 'text' AND CAST("updated_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("updated_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("updated_at") > 100000000000 THEN "updated_at" ELSE "updated_at" * 1000 END AS INTEGER) END + 10 AND CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END <= CASE
  WHEN typeof("updated_at") = 'text' AND CAST("updated_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("updated_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("updated_at") > 100000000000 THEN "updated_at" ELSE "updated_at" * 1000 END AS INTEGER) END + 35000) AND (CASE
  WHEN typeof("updated_at") = 'text' AND CAST("updated_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("updated_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("updated_at") > 100000000000 THEN "updated_at" ELSE "updated_at" * 1000 END AS INTEGER) END = CASE
  WHEN typeof("created_at") = 'text' AND CAST("created_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("created_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("created_at") > 100000000000 THEN "created_at" ELSE "created_at" * 1000 END AS INTEGER) END AND CASE
  WHEN typeof("updated_at") = 'text' AND CAST("updated_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("updated_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("updated_at") > 100000000000 THEN "updated_at" ELSE "updated_at" * 1000 END AS INTEGER) END % 1000 <> 0) IS NOT TRUE)) IS TRUE))) THEN 'FAILED'
  WHEN "status" = 'PENDING' THEN 'NEW'
  WHEN "status" = 'PROCESSING' THEN 'SENDING'
  WHEN "status" = 'SENT' THEN 'SENT'
  WHEN "status" = 'FAILED' THEN 'DEAD' ELSE 'UNKNOWN' END,
  coalesce(CAST("retry_count" AS INTEGER), 0), CASE
  WHEN typeof("created_at") = 'text' AND CAST("created_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("created_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("created_at") > 100000000000 THEN "created_at" ELSE "created_at" * 1000 END AS INTEGER) END,
  iif("next_retry_time" IS NULL, NULL, CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END), CAST(round(unixepoch('now', 'subsec') * 1000) AS INTEGER), NULL, 0, NULL, CASE
  WHEN ((("next_retry_time" IS NOT NULL AND "status" = 'PENDING' AND NOT (coalesce(CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END,
  0) <= CAST(round(unixepoch('now', 'subsec') * 1000) AS INTEGER)) AND ((((coalesce((CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END > CASE
  WHEN typeof("created_at") = 'text' AND CAST("created_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("created_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("created_at") > 100000000000 THEN "created_at" ELSE "created_at" * 1000 END AS INTEGER) END + 1000 AND CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END > CASE
  WHEN typeof("updated_at") = 'text' AND CAST("updated_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("updated_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("updated_at") > 100000000000 THEN "updated_at" ELSE "updated_at" * 1000 END AS INTEGER) END + 1000), CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END > CASE
  WHEN typeof("created_at") = 'text' AND CAST("created_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("created_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("created_at") > 100000000000 THEN "created_at" ELSE "created_at" * 1000 END AS INTEGER) END + 1000, CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END > CASE
  WHEN typeof("updated_at") = 'text' AND CAST("updated_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("updated_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("updated_at") > 100000000000 THEN "updated_at" ELSE "updated_at" * 1000 END AS INTEGER) END + 1000)) IS FALSE) AND NOT ((coalesce((CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END + 60000 >= CASE
  WHEN typeof("created_at") = 'text' AND CAST("created_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("created_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("created_at") > 100000000000 THEN "created_at" ELSE "created_at" * 1000 END AS INTEGER) END AND CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END + 60000 >= CASE
  WHEN typeof("updated_at") = 'text' AND CAST("updated_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("updated_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("updated_at") > 100000000000 THEN "updated_at" ELSE "updated_at" * 1000 END AS INTEGER) END), CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END + 60000 >= CASE
  WHEN typeof("created_at") = 'text' AND CAST("created_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("created_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("created_at") > 100000000000 THEN "created_at" ELSE "created_at" * 1000 END AS INTEGER) END,
  CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END + 60000 >= CASE
  WHEN typeof("updated_at") = 'text' AND CAST("updated_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("updated_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("updated_at") > 100000000000 THEN "updated_at" ELSE "updated_at" * 1000 END AS INTEGER) END)) IS FALSE)) OR (CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END <= CAST(round(unixepoch('now', 'subsec') * 1000) AS INTEGER) + 60000 AND NOT ((coalesce((CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END > CASE
  WHEN typeof("created_at") = 'text' AND CAST("created_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("created_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("created_at") > 100000000000 THEN "created_at" ELSE "created_at" * 1000 END AS INTEGER) END + 60000 AND CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END > CASE
  WHEN typeof("updated_at") = 'text' AND CAST("updated_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("updated_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("updated_at") > 100000000000 THEN "updated_at" ELSE "updated_at" * 1000 END AS INTEGER) END + 60000), CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END > CASE
  WHEN typeof("created_at") = 'text' AND CAST("created_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("created_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("created_at") > 100000000000 THEN "created_at" ELSE "created_at" * 1000 END AS INTEGER) END + 60000, CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END > CASE
  WHEN typeof("updated_at") = 'text' AND CAST("updated_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("updated_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("updated_at") > 100000000000 THEN "updated_at" ELSE "updated_at" * 1000 END AS INTEGER) END + 60000)) IS TRUE))) AND coalesce(CAST("retry_count" AS INTEGER), 0) = 0) AND ("message_key" IS NOT NULL OR "aggregate_id" IS NOT NULL)) AND (("status" = 'PENDING' AND "next_retry_time" IS NOT NULL AND (coalesce(CAST("retry_count" AS INTEGER), 0) > 0 OR ((((CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END > CASE
  WHEN typeof("updated_at") = 'text' AND CAST("updated_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("updated_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("updated_at") > 100000000000 THEN "updated_at" ELSE "updated_at" * 1000 END AS INTEGER) END + 10 AND CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END <= CASE
  WHEN typeof("updated_at") = 'text' AND CAST("updated_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("updated_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("updated_at") > 100000000000 THEN "updated_at" ELSE "updated_at" * 1000 END AS INTEGER) END + 35000) AND (CASE
  WHEN typeof("updated_at") = 'text' AND CAST("updated_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("updated_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("updated_at") > 100000000000 THEN "updated_at" ELSE "updated_at" * 1000 END AS INTEGER) END = CASE
  WHEN typeof("created_at") = 'text' AND CAST("created_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("created_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("created_at") > 100000000000 THEN "created_at" ELSE "created_at" * 1000 END AS INTEGER) END AND CASE
  WHEN typeof("updated_at") = 'text' AND CAST("updated_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("updated_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("updated_at") > 100000000000 THEN "updated_at" ELSE "updated_at" * 1000 END AS INTEGER) END % 1000 <> 0) IS NOT TRUE)) IS TRUE)))) IS NOT TRUE) THEN 1
  WHEN ("next_retry_time" IS NOT NULL AND "status" = 'PENDING' AND coalesce(CAST("retry_count" AS INTEGER), 0) = 0 AND (CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END <= CASE
  WHEN typeof("created_at") = 'text' AND CAST("created_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("created_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("created_at") > 100000000000 THEN "created_at" ELSE "created_at" * 1000 END AS INTEGER) END + 10) IS NOT TRUE) THEN CASE
  WHEN ("next_retry_time" IS NOT NULL AND "status" = 'PENDING' AND ((coalesce((CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END > CASE
  WHEN typeof("created_at") = 'text' AND CAST("created_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("created_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("created_at") > 100000000000 THEN "created_at" ELSE "created_at" * 1000 END AS INTEGER) END + 60000 AND CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END > CASE
  WHEN typeof("updated_at") = 'text' AND CAST("updated_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("updated_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("updated_at") > 100000000000 THEN "updated_at" ELSE "updated_at" * 1000 END AS INTEGER) END + 60000), CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END > CASE
  WHEN typeof("created_at") = 'text' AND CAST("created_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("created_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("created_at") > 100000000000 THEN "created_at" ELSE "created_at" * 1000 END AS INTEGER) END + 60000, CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END > CASE
  WHEN typeof("updated_at") = 'text' AND CAST("updated_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("updated_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("updated_at") > 100000000000 THEN "updated_at" ELSE "updated_at" * 1000 END AS INTEGER) END + 60000)) IS TRUE) AND coalesce(CAST("retry_count" AS INTEGER), 0) = 0) THEN 2 ELSE 3 END ELSE 0 END + CASE
  WHEN (("next_retry_time" IS NOT NULL AND CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END > CASE
  WHEN typeof("created_at") = 'text' AND CAST("created_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("created_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("created_at") > 100000000000 THEN "created_at" ELSE "created_at" * 1000 END AS INTEGER) END) AND (((("status" = 'PENDING' AND coalesce(CAST("retry_count" AS INTEGER), 0) = 0) AND (CASE
  WHEN typeof("updated_at") = 'text' AND CAST("updated_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("updated_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("updated_at") > 100000000000 THEN "updated_at" ELSE "updated_at" * 1000 END AS INTEGER) END = CASE
  WHEN typeof("created_at") = 'text' AND CAST("created_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("created_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("created_at") > 100000000000 THEN "created_at" ELSE "created_at" * 1000 END AS INTEGER) END OR NOT ((((CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END > CASE
  WHEN typeof("updated_at") = 'text' AND CAST("updated_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("updated_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("updated_at") > 100000000000 THEN "updated_at" ELSE "updated_at" * 1000 END AS INTEGER) END + 10 AND CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END <= CASE
  WHEN typeof("updated_at") = 'text' AND CAST("updated_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("updated_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("updated_at") > 100000000000 THEN "updated_at" ELSE "updated_at" * 1000 END AS INTEGER) END + 35000) AND (CASE
  WHEN typeof("updated_at") = 'text' AND CAST("updated_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("updated_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("updated_at") > 100000000000 THEN "updated_at" ELSE "updated_at" * 1000 END AS INTEGER) END = CASE
  WHEN typeof("created_at") = 'text' AND CAST("created_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("created_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("created_at") > 100000000000 THEN "created_at" ELSE "created_at" * 1000 END AS INTEGER) END AND CASE
  WHEN typeof("updated_at") = 'text' AND CAST("updated_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("updated_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("updated_at") > 100000000000 THEN "updated_at" ELSE "updated_at" * 1000 END AS INTEGER) END % 1000 <> 0) IS NOT TRUE)) IS TRUE))) OR (("status" = 'PENDING' AND coalesce(CAST("retry_count" AS INTEGER), 0) = 1) AND ((CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END <= CASE
  WHEN typeof("updated_at") = 'text' AND CAST("updated_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("updated_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("updated_at") > 100000000000 THEN "updated_at" ELSE "updated_at" * 1000 END AS INTEGER) END + 10) IS TRUE))) OR ("status" = 'PENDING' AND ("sent_at" IS NOT NULL AND CASE
  WHEN typeof("sent_at") = 'text' AND CAST("sent_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("sent_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("sent_at") > 100000000000 THEN "sent_at" ELSE "sent_at" * 1000 END AS INTEGER) END > CASE
  WHEN typeof("created_at") = 'text' AND CAST("created_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("created_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("created_at") > 100000000000 THEN "created_at" ELSE "created_at" * 1000 END AS INTEGER) END)))) THEN 4 ELSE 0 END
FROM (SELECT rowid AS postrider_n
FROM "outbox_event" INDEXED BY "idx_publish_scan"
WHERE "status" = 'PENDING' AND "next_retry_time" IS NOT NULL AND (coalesce(CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END,
  0) <= CAST(round(unixepoch('now', 'subsec') * 1000) AS INTEGER) OR ((("next_retry_time" IS NOT NULL AND "status" = 'PENDING' AND NOT (coalesce(CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END,
  0) <= CAST(round(unixepoch('now', 'subsec') * 1000) AS INTEGER)) AND ((((coalesce((CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END > CASE
  WHEN typeof("created_at") = 'text' AND CAST("created_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("created_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("created_at") > 100000000000 THEN "created_at" ELSE "created_at" * 1000 END AS INTEGER) END + 1000 AND CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END > CASE
  WHEN typeof("updated_at") = 'text' AND CAST("updated_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("updated_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("updated_at") > 100000000000 THEN "updated_at" ELSE "updated_at" * 1000 END AS INTEGER) END + 1000), CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END > CASE
  WHEN typeof("created_at") = 'text' AND CAST("created_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("created_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("created_at") > 100000000000 THEN "created_at" ELSE "created_at" * 1000 END AS INTEGER) END + 1000, CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END > CASE
  WHEN typeof("updated_at") = 'text' AND CAST("updated_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("updated_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("updated_at") > 100000000000 THEN "updated_at" ELSE "updated_at" * 1000 END AS INTEGER) END + 1000)) IS FALSE) AND NOT ((coalesce((CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END + 60000 >= CASE
  WHEN typeof("created_at") = 'text' AND CAST("created_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("created_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("created_at") > 100000000000 THEN "created_at" ELSE "created_at" * 1000 END AS INTEGER) END AND CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END + 60000 >= CASE
  WHEN typeof("updated_at") = 'text' AND CAST("updated_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("updated_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("updated_at") > 100000000000 THEN "updated_at" ELSE "updated_at" * 1000 END AS INTEGER) END), CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END + 60000 >= CASE
  WHEN typeof("created_at") = 'text' AND CAST("created_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("created_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("created_at") > 100000000000 THEN "created_at" ELSE "created_at" * 1000 END AS INTEGER) END,
  CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END + 60000 >= CASE
  WHEN typeof("updated_at") = 'text' AND CAST("updated_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("updated_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("updated_at") > 100000000000 THEN "updated_at" ELSE "updated_at" * 1000 END AS INTEGER) END)) IS FALSE)) OR (CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END <= CAST(round(unixepoch('now', 'subsec') * 1000) AS INTEGER) + 60000 AND NOT ((coalesce((CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END > CASE
  WHEN typeof("created_at") = 'text' AND CAST("created_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("created_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("created_at") > 100000000000 THEN "created_at" ELSE "created_at" * 1000 END AS INTEGER) END + 60000 AND CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END > CASE
  WHEN typeof("updated_at") = 'text' AND CAST("updated_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("updated_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("updated_at") > 100000000000 THEN "updated_at" ELSE "updated_at" * 1000 END AS INTEGER) END + 60000), CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END > CASE
  WHEN typeof("created_at") = 'text' AND CAST("created_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("created_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("created_at") > 100000000000 THEN "created_at" ELSE "created_at" * 1000 END AS INTEGER) END + 60000, CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END > CASE
  WHEN typeof("updated_at") = 'text' AND CAST("updated_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("updated_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("updated_at") > 100000000000 THEN "updated_at" ELSE "updated_at" * 1000 END AS INTEGER) END + 60000)) IS TRUE))) AND coalesce(CAST("retry_count" AS INTEGER), 0) = 0) AND ("message_key" IS NOT NULL OR "aggregate_id" IS NOT NULL)) AND (("status" = 'PENDING' AND "next_retry_time" IS NOT NULL AND (coalesce(CAST("retry_count" AS INTEGER), 0) > 0 OR ((((CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END > CASE
  WHEN typeof("updated_at") = 'text' AND CAST("updated_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("updated_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("updated_at") > 100000000000 THEN "updated_at" ELSE "updated_at" * 1000 END AS INTEGER) END + 10 AND CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END <= CASE
  WHEN typeof("updated_at") = 'text' AND CAST("updated_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("updated_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("updated_at") > 100000000000 THEN "updated_at" ELSE "updated_at" * 1000 END AS INTEGER) END + 35000) AND (CASE
  WHEN typeof("updated_at") = 'text' AND CAST("updated_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("updated_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("updated_at") > 100000000000 THEN "updated_at" ELSE "updated_at" * 1000 END AS INTEGER) END = CASE
  WHEN typeof("created_at") = 'text' AND CAST("created_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("created_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("created_at") > 100000000000 THEN "created_at" ELSE "created_at" * 1000 END AS INTEGER) END AND CASE
  WHEN typeof("updated_at") = 'text' AND CAST("updated_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("updated_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("updated_at") > 100000000000 THEN "updated_at" ELSE "updated_at" * 1000 END AS INTEGER) END % 1000 <> 0) IS NOT TRUE)) IS TRUE)))) IS NOT TRUE))
ORDER BY rowid LIMIT 500) d CROSS JOIN "outbox_event" t ON t.rowid = d.postrider_n
WHERE "status" = 'PENDING' AND "next_retry_time" IS NOT NULL AND (coalesce(CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END,
  0) <= CAST(round(unixepoch('now', 'subsec') * 1000) AS INTEGER) OR ((("next_retry_time" IS NOT NULL AND "status" = 'PENDING' AND NOT (coalesce(CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END,
  0) <= CAST(round(unixepoch('now', 'subsec') * 1000) AS INTEGER)) AND ((((coalesce((CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END > CASE
  WHEN typeof("created_at") = 'text' AND CAST("created_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("created_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("created_at") > 100000000000 THEN "created_at" ELSE "created_at" * 1000 END AS INTEGER) END + 1000 AND CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END > CASE
  WHEN typeof("updated_at") = 'text' AND CAST("updated_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("updated_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("updated_at") > 100000000000 THEN "updated_at" ELSE "updated_at" * 1000 END AS INTEGER) END + 1000), CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END > CASE
  WHEN typeof("created_at") = 'text' AND CAST("created_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("created_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("created_at") > 100000000000 THEN "created_at" ELSE "created_at" * 1000 END AS INTEGER) END + 1000, CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END > CASE
  WHEN typeof("updated_at") = 'text' AND CAST("updated_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("updated_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("updated_at") > 100000000000 THEN "updated_at" ELSE "updated_at" * 1000 END AS INTEGER) END + 1000)) IS FALSE) AND NOT ((coalesce((CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END + 60000 >= CASE
  WHEN typeof("created_at") = 'text' AND CAST("created_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("created_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("created_at") > 100000000000 THEN "created_at" ELSE "created_at" * 1000 END AS INTEGER) END AND CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END + 60000 >= CASE
  WHEN typeof("updated_at") = 'text' AND CAST("updated_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("updated_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("updated_at") > 100000000000 THEN "updated_at" ELSE "updated_at" * 1000 END AS INTEGER) END), CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END + 60000 >= CASE
  WHEN typeof("created_at") = 'text' AND CAST("created_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("created_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("created_at") > 100000000000 THEN "created_at" ELSE "created_at" * 1000 END AS INTEGER) END,
  CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END + 60000 >= CASE
  WHEN typeof("updated_at") = 'text' AND CAST("updated_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("updated_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("updated_at") > 100000000000 THEN "updated_at" ELSE "updated_at" * 1000 END AS INTEGER) END)) IS FALSE)) OR (CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END <= CAST(round(unixepoch('now', 'subsec') * 1000) AS INTEGER) + 60000 AND NOT ((coalesce((CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END > CASE
  WHEN typeof("created_at") = 'text' AND CAST("created_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("created_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("created_at") > 100000000000 THEN "created_at" ELSE "created_at" * 1000 END AS INTEGER) END + 60000 AND CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END > CASE
  WHEN typeof("updated_at") = 'text' AND CAST("updated_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("updated_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("updated_at") > 100000000000 THEN "updated_at" ELSE "updated_at" * 1000 END AS INTEGER) END + 60000), CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END > CASE
  WHEN typeof("created_at") = 'text' AND CAST("created_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("created_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("created_at") > 100000000000 THEN "created_at" ELSE "created_at" * 1000 END AS INTEGER) END + 60000, CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END > CASE
  WHEN typeof("updated_at") = 'text' AND CAST("updated_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("updated_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("updated_at") > 100000000000 THEN "updated_at" ELSE "updated_at" * 1000 END AS INTEGER) END + 60000)) IS TRUE))) AND coalesce(CAST("retry_count" AS INTEGER), 0) = 0) AND ("message_key" IS NOT NULL OR "aggregate_id" IS NOT NULL)) AND (("status" = 'PENDING' AND "next_retry_time" IS NOT NULL AND (coalesce(CAST("retry_count" AS INTEGER), 0) > 0 OR ((((CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END > CASE
  WHEN typeof("updated_at") = 'text' AND CAST("updated_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("updated_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("updated_at") > 100000000000 THEN "updated_at" ELSE "updated_at" * 1000 END AS INTEGER) END + 10 AND CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END <= CASE
  WHEN typeof("updated_at") = 'text' AND CAST("updated_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("updated_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("updated_at") > 100000000000 THEN "updated_at" ELSE "updated_at" * 1000 END AS INTEGER) END + 35000) AND (CASE
  WHEN typeof("updated_at") = 'text' AND CAST("updated_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("updated_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("updated_at") > 100000000000 THEN "updated_at" ELSE "updated_at" * 1000 END AS INTEGER) END = CASE
  WHEN typeof("created_at") = 'text' AND CAST("created_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("created_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("created_at") > 100000000000 THEN "created_at" ELSE "created_at" * 1000 END AS INTEGER) END AND CASE
  WHEN typeof("updated_at") = 'text' AND CAST("updated_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("updated_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("updated_at") > 100000000000 THEN "updated_at" ELSE "updated_at" * 1000 END AS INTEGER) END % 1000 <> 0) IS NOT TRUE)) IS TRUE)))) IS NOT TRUE))
ORDER BY d.postrider_n LIMIT 500;

-- read
SELECT 2, rowid, CAST("event_id" AS TEXT), CAST("aggregate_type" AS TEXT), CAST("aggregate_id" AS TEXT), CAST("event_type" AS TEXT), CAST("topic" AS TEXT), coalesce(CAST("message_key" AS TEXT), CAST("aggregate_id" AS TEXT)), CASE typeof("payload")
  WHEN 'blob' THEN iif(length("payload") = 0, '', "payload")
  WHEN 'null' THEN NULL ELSE CAST("payload" AS TEXT) END,
  NULL, CASE
  WHEN ("status" = 'PENDING' AND "next_retry_time" IS NOT NULL AND (coalesce(CAST("retry_count" AS INTEGER), 0) > 0 OR ((((CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END > CASE
  WHEN typeof("updated_at") = 'text' AND CAST("updated_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("updated_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("updated_at") > 100000000000 THEN "updated_at" ELSE "updated_at" * 1000 END AS INTEGER) END + 10 AND CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END <= CASE
  WHEN typeof("updated_at") = 'text' AND CAST("updated_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("updated_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("updated_at") > 100000000000 THEN "updated_at" ELSE "updated_at" * 1000 END AS INTEGER) END + 35000) AND (CASE
  WHEN typeof("updated_at") = 'text' AND CAST("updated_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("updated_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("updated_at") > 100000000000 THEN "updated_at" ELSE "updated_at" * 1000 END AS INTEGER) END = CASE
  WHEN typeof("created_at") = 'text' AND CAST("created_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("created_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("created_at") > 100000000000 THEN "created_at" ELSE "created_at" * 1000 END AS INTEGER) END AND CASE
  WHEN typeof("updated_at") = 'text' AND CAST("updated_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("updated_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("updated_at") > 100000000000 THEN "updated_at" ELSE "updated_at" * 1000 END AS INTEGER) END % 1000 <> 0) IS NOT TRUE)) IS TRUE))) THEN 'FAILED'
  WHEN "status" = 'PENDING' THEN 'NEW'
  WHEN "status" = 'PROCESSING' THEN 'SENDING'
  WHEN "status" = 'SENT' THEN 'SENT'
  WHEN "status" = 'FAILED' THEN 'DEAD' ELSE 'UNKNOWN' END,
  coalesce(CAST("retry_count" AS INTEGER), 0), CASE
  WHEN typeof("created_at") = 'text' AND CAST("created_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("created_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("created_at") > 100000000000 THEN "created_at" ELSE "created_at" * 1000 END AS INTEGER) END,
  iif("next_retry_time" IS NULL, NULL, CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END), CAST(round(unixepoch('now', 'subsec') * 1000) AS INTEGER), NULL, 0, NULL, CASE
  WHEN ((("next_retry_time" IS NOT NULL AND "status" = 'PENDING' AND NOT (coalesce(CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END,
  0) <= CAST(round(unixepoch('now', 'subsec') * 1000) AS INTEGER)) AND ((((coalesce((CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END > CASE
  WHEN typeof("created_at") = 'text' AND CAST("created_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("created_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("created_at") > 100000000000 THEN "created_at" ELSE "created_at" * 1000 END AS INTEGER) END + 1000 AND CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END > CASE
  WHEN typeof("updated_at") = 'text' AND CAST("updated_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("updated_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("updated_at") > 100000000000 THEN "updated_at" ELSE "updated_at" * 1000 END AS INTEGER) END + 1000), CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END > CASE
  WHEN typeof("created_at") = 'text' AND CAST("created_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("created_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("created_at") > 100000000000 THEN "created_at" ELSE "created_at" * 1000 END AS INTEGER) END + 1000, CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END > CASE
  WHEN typeof("updated_at") = 'text' AND CAST("updated_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("updated_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("updated_at") > 100000000000 THEN "updated_at" ELSE "updated_at" * 1000 END AS INTEGER) END + 1000)) IS FALSE) AND NOT ((coalesce((CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END + 60000 >= CASE
  WHEN typeof("created_at") = 'text' AND CAST("created_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("created_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("created_at") > 100000000000 THEN "created_at" ELSE "created_at" * 1000 END AS INTEGER) END AND CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END + 60000 >= CASE
  WHEN typeof("updated_at") = 'text' AND CAST("updated_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("updated_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("updated_at") > 100000000000 THEN "updated_at" ELSE "updated_at" * 1000 END AS INTEGER) END), CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END + 60000 >= CASE
  WHEN typeof("created_at") = 'text' AND CAST("created_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("created_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("created_at") > 100000000000 THEN "created_at" ELSE "created_at" * 1000 END AS INTEGER) END,
  CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END + 60000 >= CASE
  WHEN typeof("updated_at") = 'text' AND CAST("updated_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("updated_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("updated_at") > 100000000000 THEN "updated_at" ELSE "updated_at" * 1000 END AS INTEGER) END)) IS FALSE)) OR (CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END <= CAST(round(unixepoch('now', 'subsec') * 1000) AS INTEGER) + 60000 AND NOT ((coalesce((CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END > CASE
  WHEN typeof("created_at") = 'text' AND CAST("created_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("created_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("created_at") > 100000000000 THEN "created_at" ELSE "created_at" * 1000 END AS INTEGER) END + 60000 AND CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END > CASE
  WHEN typeof("updated_at") = 'text' AND CAST("updated_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("updated_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("updated_at") > 100000000000 THEN "updated_at" ELSE "updated_at" * 1000 END AS INTEGER) END + 60000), CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END > CASE
  WHEN typeof("created_at") = 'text' AND CAST("created_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("created_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("created_at") > 100000000000 THEN "created_at" ELSE "created_at" * 1000 END AS INTEGER) END + 60000, CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END > CASE
  WHEN typeof("updated_at") = 'text' AND CAST("updated_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("updated_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("updated_at") > 100000000000 THEN "updated_at" ELSE "updated_at" * 1000 END AS INTEGER) END + 60000)) IS TRUE))) AND coalesce(CAST("retry_count" AS INTEGER), 0) = 0) AND ("message_key" IS NOT NULL OR "aggregate_id" IS NOT NULL)) AND (("status" = 'PENDING' AND "next_retry_time" IS NOT NULL AND (coalesce(CAST("retry_count" AS INTEGER), 0) > 0 OR ((((CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END > CASE
  WHEN typeof("updated_at") = 'text' AND CAST("updated_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("updated_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("updated_at") > 100000000000 THEN "updated_at" ELSE "updated_at" * 1000 END AS INTEGER) END + 10 AND CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END <= CASE
  WHEN typeof("updated_at") = 'text' AND CAST("updated_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("updated_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("updated_at") > 100000000000 THEN "updated_at" ELSE "updated_at" * 1000 END AS INTEGER) END + 35000) AND (CASE
  WHEN typeof("updated_at") = 'text' AND CAST("updated_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("updated_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("updated_at") > 100000000000 THEN "updated_at" ELSE "updated_at" * 1000 END AS INTEGER) END = CASE
  WHEN typeof("created_at") = 'text' AND CAST("created_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("created_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("created_at") > 100000000000 THEN "created_at" ELSE "created_at" * 1000 END AS INTEGER) END AND CASE
  WHEN typeof("updated_at") = 'text' AND CAST("updated_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("updated_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("updated_at") > 100000000000 THEN "updated_at" ELSE "updated_at" * 1000 END AS INTEGER) END % 1000 <> 0) IS NOT TRUE)) IS TRUE)))) IS NOT TRUE) THEN 1
  WHEN ("next_retry_time" IS NOT NULL AND "status" = 'PENDING' AND coalesce(CAST("retry_count" AS INTEGER), 0) = 0 AND (CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END <= CASE
  WHEN typeof("created_at") = 'text' AND CAST("created_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("created_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("created_at") > 100000000000 THEN "created_at" ELSE "created_at" * 1000 END AS INTEGER) END + 10) IS NOT TRUE) THEN CASE
  WHEN ("next_retry_time" IS NOT NULL AND "status" = 'PENDING' AND ((coalesce((CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END > CASE
  WHEN typeof("created_at") = 'text' AND CAST("created_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("created_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("created_at") > 100000000000 THEN "created_at" ELSE "created_at" * 1000 END AS INTEGER) END + 60000 AND CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END > CASE
  WHEN typeof("updated_at") = 'text' AND CAST("updated_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("updated_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("updated_at") > 100000000000 THEN "updated_at" ELSE "updated_at" * 1000 END AS INTEGER) END + 60000), CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END > CASE
  WHEN typeof("created_at") = 'text' AND CAST("created_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("created_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("created_at") > 100000000000 THEN "created_at" ELSE "created_at" * 1000 END AS INTEGER) END + 60000, CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END > CASE
  WHEN typeof("updated_at") = 'text' AND CAST("updated_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("updated_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("updated_at") > 100000000000 THEN "updated_at" ELSE "updated_at" * 1000 END AS INTEGER) END + 60000)) IS TRUE) AND coalesce(CAST("retry_count" AS INTEGER), 0) = 0) THEN 2 ELSE 3 END ELSE 0 END + CASE
  WHEN (("next_retry_time" IS NOT NULL AND CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END > CASE
  WHEN typeof("created_at") = 'text' AND CAST("created_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("created_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("created_at") > 100000000000 THEN "created_at" ELSE "created_at" * 1000 END AS INTEGER) END) AND (((("status" = 'PENDING' AND coalesce(CAST("retry_count" AS INTEGER), 0) = 0) AND (CASE
  WHEN typeof("updated_at") = 'text' AND CAST("updated_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("updated_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("updated_at") > 100000000000 THEN "updated_at" ELSE "updated_at" * 1000 END AS INTEGER) END = CASE
  WHEN typeof("created_at") = 'text' AND CAST("created_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("created_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("created_at") > 100000000000 THEN "created_at" ELSE "created_at" * 1000 END AS INTEGER) END OR NOT ((((CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END > CASE
  WHEN typeof("updated_at") = 'text' AND CAST("updated_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("updated_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("updated_at") > 100000000000 THEN "updated_at" ELSE "updated_at" * 1000 END AS INTEGER) END + 10 AND CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END <= CASE
  WHEN typeof("updated_at") = 'text' AND CAST("updated_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("updated_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("updated_at") > 100000000000 THEN "updated_at" ELSE "updated_at" * 1000 END AS INTEGER) END + 35000) AND (CASE
  WHEN typeof("updated_at") = 'text' AND CAST("updated_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("updated_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("updated_at") > 100000000000 THEN "updated_at" ELSE "updated_at" * 1000 END AS INTEGER) END = CASE
  WHEN typeof("created_at") = 'text' AND CAST("created_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("created_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("created_at") > 100000000000 THEN "created_at" ELSE "created_at" * 1000 END AS INTEGER) END AND CASE
  WHEN typeof("updated_at") = 'text' AND CAST("updated_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("updated_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("updated_at") > 100000000000 THEN "updated_at" ELSE "updated_at" * 1000 END AS INTEGER) END % 1000 <> 0) IS NOT TRUE)) IS TRUE))) OR (("status" = 'PENDING' AND coalesce(CAST("retry_count" AS INTEGER), 0) = 1) AND ((CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END <= CASE
  WHEN typeof("updated_at") = 'text' AND CAST("updated_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("updated_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("updated_at") > 100000000000 THEN "updated_at" ELSE "updated_at" * 1000 END AS INTEGER) END + 10) IS TRUE))) OR ("status" = 'PENDING' AND ("sent_at" IS NOT NULL AND CASE
  WHEN typeof("sent_at") = 'text' AND CAST("sent_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("sent_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("sent_at") > 100000000000 THEN "sent_at" ELSE "sent_at" * 1000 END AS INTEGER) END > CASE
  WHEN typeof("created_at") = 'text' AND CAST("created_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("created_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("created_at") > 100000000000 THEN "created_at" ELSE "created_at" * 1000 END AS INTEGER) END)))) THEN 4 ELSE 0 END
FROM "outbox_event" INDEXED BY "idx_publish_scan"
WHERE "status" = 'PENDING' AND "next_retry_time" IS NULL
ORDER BY rowid LIMIT 500;

-- mark
UPDATE "outbox_event" AS t
SET "status" = iif((postrider_v ->> 3) = 'N' AND "next_retry_time" IS NOT NULL, 'PENDING', (postrider_v ->> 2)), "retry_count" = coalesce(CAST("retry_count" AS INTEGER), 0) + (postrider_v ->> 6), "next_retry_time" = CASE (postrider_v ->> 3)
  WHEN 'F' THEN strftime('%Y-%m-%d %H:%M:%f', 'now', (postrider_v ->> 7))
  WHEN 'D' THEN NULL
  WHEN 'N' THEN "next_retry_time" ELSE iif(("next_retry_time" IS NOT NULL AND "status" = 'PENDING' AND coalesce(CAST("retry_count" AS INTEGER), 0) = 0 AND (CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END <= CASE
  WHEN typeof("created_at") = 'text' AND CAST("created_at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("created_at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("created_at") > 100000000000 THEN "created_at" ELSE "created_at" * 1000 END AS INTEGER) END) IS NOT TRUE), "next_retry_time", NULL) END,
  "updated_at" = strftime('%Y-%m-%d %H:%M:%f', 'now'), "sent_at" = CASE (postrider_v ->> 3)
  WHEN 'S' THEN strftime('%Y-%m-%d %H:%M:%f', 'now') ELSE "sent_at" END
FROM (SELECT value AS postrider_v
FROM json_each(?))
WHERE t.rowid = (postrider_v ->> 0) AND (CAST(t."event_id" AS TEXT) = (postrider_v ->> 5) OR hex(t."event_id") = (postrider_v ->> 13)) AND iif((postrider_v ->> 3) = 'S', ("status" = 'PENDING' OR "status" = 'PROCESSING' OR "status" = 'FAILED'), t."status" = (postrider_v ->> 1) AND ("next_retry_time" IS NULL OR coalesce(CASE
  WHEN typeof("next_retry_time") = 'text' AND CAST("next_retry_time" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("next_retry_time", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("next_retry_time") > 100000000000 THEN "next_retry_time" ELSE "next_retry_time" * 1000 END AS INTEGER) END,
  0) <= CAST(round(unixepoch('now', 'subsec') * 1000) AS INTEGER) OR "status" = 'PROCESSING'))
RETURNING rowid;

