-- read forward, with sizes
SELECT r.id, CASE
  WHEN r.kind = 1 AND (r.nth > $2::int8 OR r.nth > 1 AND r.run > $3::int8) THEN 3 ELSE r.kind END AS kind, r.st, CASE
  WHEN r.kind IN (2, 6) OR r.st = 3 THEN (least(extract(epoch
FROM r.next - statement_timestamp()), 3e9) * 1000000)::int8
  WHEN r.delayed THEN (least(greatest(date_part('epoch', r.next), 0), 1e11) * 1000000)::int8 END AS wait, CASE
  WHEN r.kind > 0 THEN r.key END AS key, CASE
  WHEN r.kind = 1 THEN r.event_id END AS event_id, CASE
  WHEN r.kind = 1 THEN r.aggregate_type END AS aggregate_type, CASE
  WHEN r.kind = 1 THEN r.aggregate_id END AS aggregate_id, CASE
  WHEN r.kind = 1 THEN r.event_type END AS event_type, CASE
  WHEN r.kind = 1 THEN r.topic END AS topic, CASE
  WHEN r.kind = 1 THEN r.attempts END AS attempts, CASE
  WHEN r.kind = 1 THEN r.created END AS created, CASE
  WHEN r.kind = 1 AND (r.nth = 1 OR r.nth <= $2::int8 AND r.run <= $3::int8) THEN r.headers::text END AS headers, CASE
  WHEN r.kind = 1 AND (r.nth = 1 OR r.nth <= $2::int8 AND r.run <= $3::int8) THEN r.payload::text END AS payload, r.stamp, r.size
FROM (SELECT k.*, count(*) FILTER (WHERE k.kind = 1) OVER w AS nth, sum(k.size) FILTER (WHERE k.kind = 1) OVER w AS run
FROM (SELECT t."id"::int8 AS id, CASE
  WHEN (t."next_retry_at" IS NOT NULL AND t."status" = 'NEW'::character varying(16) AND (((t."next_retry_at" AT TIME ZONE 'UTC') > (t."created_at" AT TIME ZONE 'UTC') + interval '60000 ms') IS TRUE) AND coalesce(t."retry_count", 0) = 0) THEN 6
  WHEN t."status" = 'NEW'::character varying(16) THEN CASE
  WHEN ((t."next_retry_at" IS NULL OR t."next_retry_at" <= (statement_timestamp() AT TIME ZONE 'UTC') OR t."next_retry_at" = 'infinity') OR ((t."next_retry_at" IS NOT NULL AND t."status" = 'NEW'::character varying(16) AND NOT ((t."next_retry_at" IS NULL OR t."next_retry_at" <= (statement_timestamp() AT TIME ZONE 'UTC') OR t."next_retry_at" = 'infinity')) AND (((((t."next_retry_at" AT TIME ZONE 'UTC') > (t."created_at" AT TIME ZONE 'UTC') + interval '1000 ms') IS FALSE) AND NOT (((t."next_retry_at" AT TIME ZONE 'UTC') + interval '60000 ms' >= (t."created_at" AT TIME ZONE 'UTC')) IS FALSE)) OR ((t."next_retry_at" AT TIME ZONE 'UTC') <= statement_timestamp() + interval '60000 ms' AND NOT (((t."next_retry_at" AT TIME ZONE 'UTC') > (t."created_at" AT TIME ZONE 'UTC') + interval '60000 ms') IS TRUE))) AND coalesce(t."retry_count", 0) = 0) AND t."aggregate_id" IS NOT NULL)) THEN 1 ELSE 2 END
  WHEN t."status" = 'FAILED'::character varying(16) AND (t."next_retry_at" IS NULL OR t."next_retry_at" <= (statement_timestamp() AT TIME ZONE 'UTC') OR t."next_retry_at" = 'infinity') THEN 1
  WHEN (t."status" = 'SENDING'::character varying(16) AND (t."next_retry_at" > ((statement_timestamp() - interval '60000 milliseconds') AT TIME ZONE 'UTC') AND t."next_retry_at" <= greatest((statement_timestamp() AT TIME ZONE 'UTC') + interval '60000 milliseconds', ((statement_timestamp() - interval '60000 milliseconds') AT TIME ZONE 'UTC') + 2 * interval '60000 milliseconds')) IS NOT TRUE) THEN 1
  WHEN FALSE THEN 5
  WHEN (t."status" = 'FAILED'::character varying(16) OR t."status" = 'SENDING'::character varying(16) OR t."status" = 'DEAD'::character varying(16)) THEN 4 ELSE 0 END AS kind, CASE
  WHEN ((t."next_retry_at" IS NOT NULL AND t."status" = 'NEW'::character varying(16) AND NOT ((t."next_retry_at" IS NULL OR t."next_retry_at" <= (statement_timestamp() AT TIME ZONE 'UTC') OR t."next_retry_at" = 'infinity')) AND (((((t."next_retry_at" AT TIME ZONE 'UTC') > (t."created_at" AT TIME ZONE 'UTC') + interval '1000 ms') IS FALSE) AND NOT (((t."next_retry_at" AT TIME ZONE 'UTC') + interval '60000 ms' >= (t."created_at" AT TIME ZONE 'UTC')) IS FALSE)) OR ((t."next_retry_at" AT TIME ZONE 'UTC') <= statement_timestamp() + interval '60000 ms' AND NOT (((t."next_retry_at" AT TIME ZONE 'UTC') > (t."created_at" AT TIME ZONE 'UTC') + interval '60000 ms') IS TRUE))) AND coalesce(t."retry_count", 0) = 0) AND t."aggregate_id" IS NOT NULL) THEN 3 ELSE CASE
  WHEN t."status" = 'FAILED'::character varying(16) THEN 1
  WHEN t."status" = 'SENDING'::character varying(16) THEN 2 ELSE 0 END END AS st, least(256::int8 + coalesce(pg_column_size(t."payload"), 0) + coalesce(pg_column_size(t."headers"), 0) + 0, 2000000000)::int4 AS size, (t."next_retry_at" AT TIME ZONE 'UTC') AS next, t."aggregate_id"::text AS key, t."event_id"::text AS event_id, t."aggregate_type"::text AS aggregate_type, t."aggregate_id"::text AS aggregate_id, t."event_type"::text AS event_type, NULL::text AS topic, coalesce(t."retry_count", 0)::int4 AS attempts, (t."created_at" AT TIME ZONE 'UTC') AS created, t."headers" AS headers, t."payload" AS payload, CASE
  WHEN ((t."next_retry_at" IS NOT NULL AND (t."next_retry_at" AT TIME ZONE 'UTC') > (t."created_at" AT TIME ZONE 'UTC')) AND ((t."status" = 'NEW'::character varying(16) AND coalesce(t."retry_count", 0) = 0) OR (t."status" IN ('NEW'::character varying(16), 'FAILED'::character varying(16)) AND (t."sent_at" IS NOT NULL AND (t."sent_at" AT TIME ZONE 'UTC') > (t."created_at" AT TIME ZONE 'UTC'))))) THEN (t."next_retry_at" AT TIME ZONE 'UTC') END AS stamp, (t."next_retry_at" IS NOT NULL AND t."status" = 'NEW'::character varying(16) AND coalesce(t."retry_count", 0) = 0 AND ((t."next_retry_at" AT TIME ZONE 'UTC') <= (t."created_at" AT TIME ZONE 'UTC') + interval '10 ms') IS NOT TRUE) AS delayed
FROM "shop"."outbox_events" t
WHERE t."id" > $1::int8
ORDER BY t."id" LIMIT $4::int8) k WINDOW w AS (ORDER BY k.id ROWS UNBOUNDED PRECEDING)) r
ORDER BY r.id;

-- read due rows
SELECT r.id, CASE
  WHEN r.kind = 1 AND (r.nth > $2::int8 OR r.nth > 1 AND r.run > $3::int8) THEN 3 ELSE r.kind END AS kind, r.st, CASE
  WHEN r.kind IN (2, 6) OR r.st = 3 THEN (least(extract(epoch
FROM r.next - statement_timestamp()), 3e9) * 1000000)::int8
  WHEN r.delayed THEN (least(greatest(date_part('epoch', r.next), 0), 1e11) * 1000000)::int8 END AS wait, CASE
  WHEN r.kind > 0 THEN r.key END AS key, CASE
  WHEN r.kind = 1 THEN r.event_id END AS event_id, CASE
  WHEN r.kind = 1 THEN r.aggregate_type END AS aggregate_type, CASE
  WHEN r.kind = 1 THEN r.aggregate_id END AS aggregate_id, CASE
  WHEN r.kind = 1 THEN r.event_type END AS event_type, CASE
  WHEN r.kind = 1 THEN r.topic END AS topic, CASE
  WHEN r.kind = 1 THEN r.attempts END AS attempts, CASE
  WHEN r.kind = 1 THEN r.created END AS created, CASE
  WHEN r.kind = 1 AND (r.nth = 1 OR r.nth <= $2::int8 AND r.run <= $3::int8) THEN r.headers::text END AS headers, CASE
  WHEN r.kind = 1 AND (r.nth = 1 OR r.nth <= $2::int8 AND r.run <= $3::int8) THEN r.payload::text END AS payload, r.stamp, r.size
FROM (SELECT k.*, count(*) FILTER (WHERE k.kind = 1) OVER w AS nth, sum(k.size) FILTER (WHERE k.kind = 1) OVER w AS run
FROM (SELECT t."next_retry_at" AS at, t."id"::int8 AS id, CASE
  WHEN (t."next_retry_at" IS NOT NULL AND t."status" = 'NEW'::character varying(16) AND (((t."next_retry_at" AT TIME ZONE 'UTC') > (t."created_at" AT TIME ZONE 'UTC') + interval '60000 ms') IS TRUE) AND coalesce(t."retry_count", 0) = 0) THEN 6
  WHEN t."status" = 'NEW'::character varying(16) THEN CASE
  WHEN ((t."next_retry_at" IS NULL OR t."next_retry_at" <= (statement_timestamp() AT TIME ZONE 'UTC') OR t."next_retry_at" = 'infinity') OR ((t."next_retry_at" IS NOT NULL AND t."status" = 'NEW'::character varying(16) AND NOT ((t."next_retry_at" IS NULL OR t."next_retry_at" <= (statement_timestamp() AT TIME ZONE 'UTC') OR t."next_retry_at" = 'infinity')) AND (((((t."next_retry_at" AT TIME ZONE 'UTC') > (t."created_at" AT TIME ZONE 'UTC') + interval '1000 ms') IS FALSE) AND NOT (((t."next_retry_at" AT TIME ZONE 'UTC') + interval '60000 ms' >= (t."created_at" AT TIME ZONE 'UTC')) IS FALSE)) OR ((t."next_retry_at" AT TIME ZONE 'UTC') <= statement_timestamp() + interval '60000 ms' AND NOT (((t."next_retry_at" AT TIME ZONE 'UTC') > (t."created_at" AT TIME ZONE 'UTC') + interval '60000 ms') IS TRUE))) AND coalesce(t."retry_count", 0) = 0) AND t."aggregate_id" IS NOT NULL)) THEN 1 ELSE 2 END
  WHEN t."status" = 'FAILED'::character varying(16) AND (t."next_retry_at" IS NULL OR t."next_retry_at" <= (statement_timestamp() AT TIME ZONE 'UTC') OR t."next_retry_at" = 'infinity') THEN 1
  WHEN (t."status" = 'SENDING'::character varying(16) AND (t."next_retry_at" > ((statement_timestamp() - interval '60000 milliseconds') AT TIME ZONE 'UTC') AND t."next_retry_at" <= greatest((statement_timestamp() AT TIME ZONE 'UTC') + interval '60000 milliseconds', ((statement_timestamp() - interval '60000 milliseconds') AT TIME ZONE 'UTC') + 2 * interval '60000 milliseconds')) IS NOT TRUE) THEN 1
  WHEN FALSE THEN 5
  WHEN (t."status" = 'FAILED'::character varying(16) OR t."status" = 'SENDING'::character varying(16) OR t."status" = 'DEAD'::character varying(16)) THEN 4 ELSE 0 END AS kind, CASE
  WHEN ((t."next_retry_at" IS NOT NULL AND t."status" = 'NEW'::character varying(16) AND NOT ((t."next_retry_at" IS NULL OR t."next_retry_at" <= (statement_timestamp() AT TIME ZONE 'UTC') OR t."next_retry_at" = 'infinity')) AND (((((t."next_retry_at" AT TIME ZONE 'UTC') > (t."created_at" AT TIME ZONE 'UTC') + interval '1000 ms') IS FALSE) AND NOT (((t."next_retry_at" AT TIME ZONE 'UTC') + interval '60000 ms' >= (t."created_at" AT TIME ZONE 'UTC')) IS FALSE)) OR ((t."next_retry_at" AT TIME ZONE 'UTC') <= statement_timestamp() + interval '60000 ms' AND NOT (((t."next_retry_at" AT TIME ZONE 'UTC') > (t."created_at" AT TIME ZONE 'UTC') + interval '60000 ms') IS TRUE))) AND coalesce(t."retry_count", 0) = 0) AND t."aggregate_id" IS NOT NULL) THEN 3 ELSE CASE
  WHEN t."status" = 'FAILED'::character varying(16) THEN 1
  WHEN t."status" = 'SENDING'::character varying(16) THEN 2 ELSE 0 END END AS st, least(256::int8 + coalesce(pg_column_size(t."payload"), 0) + coalesce(pg_column_size(t."headers"), 0) + 0, 2000000000)::int4 AS size, (t."next_retry_at" AT TIME ZONE 'UTC') AS next, t."aggregate_id"::text AS key, t."event_id"::text AS event_id, t."aggregate_type"::text AS aggregate_type, t."aggregate_id"::text AS aggregate_id, t."event_type"::text AS event_type, NULL::text AS topic, coalesce(t."retry_count", 0)::int4 AS attempts, (t."created_at" AT TIME ZONE 'UTC') AS created, t."headers" AS headers, t."payload" AS payload, CASE
  WHEN ((t."next_retry_at" IS NOT NULL AND (t."next_retry_at" AT TIME ZONE 'UTC') > (t."created_at" AT TIME ZONE 'UTC')) AND ((t."status" = 'NEW'::character varying(16) AND coalesce(t."retry_count", 0) = 0) OR (t."status" IN ('NEW'::character varying(16), 'FAILED'::character varying(16)) AND (t."sent_at" IS NOT NULL AND (t."sent_at" AT TIME ZONE 'UTC') > (t."created_at" AT TIME ZONE 'UTC'))))) THEN (t."next_retry_at" AT TIME ZONE 'UTC') END AS stamp, (t."next_retry_at" IS NOT NULL AND t."status" = 'NEW'::character varying(16) AND coalesce(t."retry_count", 0) = 0 AND ((t."next_retry_at" AT TIME ZONE 'UTC') <= (t."created_at" AT TIME ZONE 'UTC') + interval '10 ms') IS NOT TRUE) AS delayed
FROM "shop"."outbox_events" t
WHERE t."status" = 'FAILED'::character varying(16) AND t."next_retry_at" <= (statement_timestamp() AT TIME ZONE 'UTC')
ORDER BY t."next_retry_at", t."id" LIMIT $1::int8) k WINDOW w AS (ORDER BY k.at, k.id ROWS UNBOUNDED PRECEDING)) r
ORDER BY r.at, r.id;

-- read below the cursor
SELECT t."id"::int8
FROM "shop"."outbox_events" t
WHERE t."status" = 'NEW'::character varying(16) AND t."id" <= $1::int8 AND ((t."next_retry_at" IS NULL OR t."next_retry_at" <= (statement_timestamp() AT TIME ZONE 'UTC') OR t."next_retry_at" = 'infinity') OR ((t."next_retry_at" IS NOT NULL AND t."status" = 'NEW'::character varying(16) AND NOT ((t."next_retry_at" IS NULL OR t."next_retry_at" <= (statement_timestamp() AT TIME ZONE 'UTC') OR t."next_retry_at" = 'infinity')) AND (((((t."next_retry_at" AT TIME ZONE 'UTC') > (t."created_at" AT TIME ZONE 'UTC') + interval '1000 ms') IS FALSE) AND NOT (((t."next_retry_at" AT TIME ZONE 'UTC') + interval '60000 ms' >= (t."created_at" AT TIME ZONE 'UTC')) IS FALSE)) OR ((t."next_retry_at" AT TIME ZONE 'UTC') <= statement_timestamp() + interval '60000 ms' AND NOT (((t."next_retry_at" AT TIME ZONE 'UTC') > (t."created_at" AT TIME ZONE 'UTC') + interval '60000 ms') IS TRUE))) AND coalesce(t."retry_count", 0) = 0) AND t."aggregate_id" IS NOT NULL)) AND NOT (t."next_retry_at" IS NOT NULL AND t."status" = 'NEW'::character varying(16) AND (((t."next_retry_at" AT TIME ZONE 'UTC') > (t."created_at" AT TIME ZONE 'UTC') + interval '60000 ms') IS TRUE) AND coalesce(t."retry_count", 0) = 0) AND NOT ((t."id" IN (SELECT unnest($2::int8[]))) IS TRUE) AND NOT ((t."aggregate_id"::text IN (SELECT unnest($3::text[]))) IS TRUE)
ORDER BY t."id" + 0 LIMIT $4::int8;

-- mark new rows as sent
UPDATE "shop"."outbox_events" t
SET "status" = 'SENT'::character varying(16), "sent_at" = (clock_timestamp() AT TIME ZONE 'UTC'), "next_retry_at" = t."next_retry_at"
FROM unnest($1::int8[], $2::text[], $3::int4[], $4::int4[], $5::int8[]) o(id, event, topic, part, off)
WHERE t."id" = ANY (ARRAY[o.id]) AND CASE
  WHEN coalesce(t."event_id"::text, '') = o.event AND ((t."status" IN ('NEW'::character varying(16), 'FAILED'::character varying(16)) OR t."status" = 'SENDING'::character varying(16) OR t."status" = 'DEAD'::character varying(16))) THEN TRUE ELSE FALSE END;

-- mark any rows
UPDATE "shop"."outbox_events" t
SET "status" = CASE o.k
  WHEN 0 THEN 'SENT'::character varying(16)
  WHEN 1 THEN 'FAILED'::character varying(16)
  WHEN 2 THEN 'DEAD'::character varying(16) ELSE 'NEW'::character varying(16) END,
  "sent_at" = CASE o.k
  WHEN 0 THEN (clock_timestamp() AT TIME ZONE 'UTC')
  WHEN 1 THEN t."sent_at"
  WHEN 2 THEN t."sent_at" ELSE t."sent_at" END,
  "next_retry_at" = CASE o.k
  WHEN 0 THEN t."next_retry_at"
  WHEN 1 THEN ((clock_timestamp() + o.after * interval '1 microsecond') AT TIME ZONE 'UTC')
  WHEN 2 THEN t."next_retry_at" ELSE t."next_retry_at" END,
  "retry_count" = least(coalesce(t."retry_count", 0)::int8 + o.attempt, 2147483647)::int4
FROM unnest($1::int8[], $2::int2[], $3::timestamp[], $4::int4[], $5::text[], $6::int4[], $7::int8[], $8::text[], $9::int2[], $10::int2[], $11::int8[], $12::text[]) o(id, f, claim, tries, topic, part, off, event, k, attempt, after, err)
WHERE t."id" = ANY (ARRAY[o.id]) AND CASE
  WHEN coalesce(t."event_id"::text, '') = o.event AND (CASE o.k
  WHEN 0 THEN (t."status" IN ('NEW'::character varying(16), 'FAILED'::character varying(16)) OR t."status" = 'SENDING'::character varying(16) OR t."status" = 'DEAD'::character varying(16)) ELSE (t."status" = CASE o.f
  WHEN 3 THEN 'NEW'::character varying(16)
  WHEN 1 THEN 'FAILED'::character varying(16) ELSE 'SENDING'::character varying(16) END) IS TRUE AND (o.claim IS NULL OR t."next_retry_at" = o.claim) AND (o.tries < 0 OR coalesce(t."retry_count", 0) = o.tries) END) THEN TRUE ELSE FALSE END
RETURNING t."id"::int8;

