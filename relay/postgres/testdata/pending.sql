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
  WHEN (t."next_retry_time" IS NOT NULL AND t."status" = 'PENDING'::character varying(10) AND ((coalesce(((t."next_retry_time" AT TIME ZONE 'Asia/Kolkata') > (t."created_at" AT TIME ZONE 'Asia/Kolkata') + interval '60000 ms' AND (t."next_retry_time" AT TIME ZONE 'Asia/Kolkata') > (t."updated_at" AT TIME ZONE 'Asia/Kolkata') + interval '60000 ms'), (t."next_retry_time" AT TIME ZONE 'Asia/Kolkata') > (t."created_at" AT TIME ZONE 'Asia/Kolkata') + interval '60000 ms', (t."next_retry_time" AT TIME ZONE 'Asia/Kolkata') > (t."updated_at" AT TIME ZONE 'Asia/Kolkata') + interval '60000 ms')) IS TRUE) AND (coalesce(t."retry_count", 0) = 0 AND NOT (coalesce(t."last_error", '') <> ''))) THEN 6
  WHEN t."status" = 'PENDING'::character varying(10) THEN CASE
  WHEN ((t."next_retry_time" IS NULL OR t."next_retry_time" <= (statement_timestamp() AT TIME ZONE 'Asia/Kolkata') OR t."next_retry_time" = 'infinity') OR ((t."next_retry_time" IS NOT NULL AND t."status" = 'PENDING'::character varying(10) AND NOT ((t."next_retry_time" IS NULL OR t."next_retry_time" <= (statement_timestamp() AT TIME ZONE 'Asia/Kolkata') OR t."next_retry_time" = 'infinity')) AND (((coalesce(((t."next_retry_time" AT TIME ZONE 'Asia/Kolkata') > (t."created_at" AT TIME ZONE 'Asia/Kolkata') + interval '1000 ms' AND (t."next_retry_time" AT TIME ZONE 'Asia/Kolkata') > (t."updated_at" AT TIME ZONE 'Asia/Kolkata') + interval '1000 ms'), (t."next_retry_time" AT TIME ZONE 'Asia/Kolkata') > (t."created_at" AT TIME ZONE 'Asia/Kolkata') + interval '1000 ms', (t."next_retry_time" AT TIME ZONE 'Asia/Kolkata') > (t."updated_at" AT TIME ZONE 'Asia/Kolkata') + interval '1000 ms')) IS FALSE) AND NOT ((coalesce(((t."next_retry_time" AT TIME ZONE 'Asia/Kolkata') + interval '60000 ms' >= (t."created_at" AT TIME ZONE 'Asia/Kolkata') AND (t."next_retry_time" AT TIME ZONE 'Asia/Kolkata') + interval '60000 ms' >= (t."updated_at" AT TIME ZONE 'Asia/Kolkata')), (t."next_retry_time" AT TIME ZONE 'Asia/Kolkata') + interval '60000 ms' >= (t."created_at" AT TIME ZONE 'Asia/Kolkata'), (t."next_retry_time" AT TIME ZONE 'Asia/Kolkata') + interval '60000 ms' >= (t."updated_at" AT TIME ZONE 'Asia/Kolkata'))) IS FALSE)) AND (coalesce(t."retry_count", 0) = 0 AND NOT (coalesce(t."last_error", '') <> ''))) AND (t."message_key" IS NOT NULL OR t."aggregate_id" IS NOT NULL))) THEN 1 ELSE 2 END
  WHEN (t."status" = 'PROCESSING'::character varying(10) AND (t."updated_at" > ((statement_timestamp() - interval '60000 milliseconds') AT TIME ZONE 'Asia/Kolkata') AND t."updated_at" <= greatest((statement_timestamp() AT TIME ZONE 'Asia/Kolkata') + interval '60000 milliseconds', ((statement_timestamp() - interval '60000 milliseconds') AT TIME ZONE 'Asia/Kolkata') + 2 * interval '60000 milliseconds')) IS NOT TRUE) THEN 1
  WHEN FALSE THEN 5
  WHEN ((t."status" = 'PENDING'::character varying(10) AND t."next_retry_time" IS NOT NULL AND (coalesce(t."retry_count", 0) > 0 OR (coalesce(t."last_error", '') <> ''))) OR t."status" = 'PROCESSING'::character varying(10) OR (t."status" = 'FAILED'::character varying(10) AND NOT (lower(coalesce(t."last_error", '')) LIKE 'discarded:%'))) THEN 4 ELSE 0 END AS kind, CASE
  WHEN ((t."next_retry_time" IS NOT NULL AND t."status" = 'PENDING'::character varying(10) AND NOT ((t."next_retry_time" IS NULL OR t."next_retry_time" <= (statement_timestamp() AT TIME ZONE 'Asia/Kolkata') OR t."next_retry_time" = 'infinity')) AND (((coalesce(((t."next_retry_time" AT TIME ZONE 'Asia/Kolkata') > (t."created_at" AT TIME ZONE 'Asia/Kolkata') + interval '1000 ms' AND (t."next_retry_time" AT TIME ZONE 'Asia/Kolkata') > (t."updated_at" AT TIME ZONE 'Asia/Kolkata') + interval '1000 ms'), (t."next_retry_time" AT TIME ZONE 'Asia/Kolkata') > (t."created_at" AT TIME ZONE 'Asia/Kolkata') + interval '1000 ms', (t."next_retry_time" AT TIME ZONE 'Asia/Kolkata') > (t."updated_at" AT TIME ZONE 'Asia/Kolkata') + interval '1000 ms')) IS FALSE) AND NOT ((coalesce(((t."next_retry_time" AT TIME ZONE 'Asia/Kolkata') + interval '60000 ms' >= (t."created_at" AT TIME ZONE 'Asia/Kolkata') AND (t."next_retry_time" AT TIME ZONE 'Asia/Kolkata') + interval '60000 ms' >= (t."updated_at" AT TIME ZONE 'Asia/Kolkata')), (t."next_retry_time" AT TIME ZONE 'Asia/Kolkata') + interval '60000 ms' >= (t."created_at" AT TIME ZONE 'Asia/Kolkata'), (t."next_retry_time" AT TIME ZONE 'Asia/Kolkata') + interval '60000 ms' >= (t."updated_at" AT TIME ZONE 'Asia/Kolkata'))) IS FALSE)) AND (coalesce(t."retry_count", 0) = 0 AND NOT (coalesce(t."last_error", '') <> ''))) AND (t."message_key" IS NOT NULL OR t."aggregate_id" IS NOT NULL)) THEN 3 ELSE CASE
  WHEN (t."status" = 'PENDING'::character varying(10) AND t."next_retry_time" IS NOT NULL AND (coalesce(t."retry_count", 0) > 0 OR (coalesce(t."last_error", '') <> ''))) THEN 1
  WHEN t."status" = 'PROCESSING'::character varying(10) THEN 2 ELSE 0 END END AS st, least(256::int8 + coalesce(pg_column_size(t."payload"), 0) + 0 + 0, 2000000000)::int4 AS size, (t."next_retry_time" AT TIME ZONE 'Asia/Kolkata') AS next, coalesce(t."message_key"::text, t."aggregate_id"::text) AS key, t."event_id"::text AS event_id, t."aggregate_type"::text AS aggregate_type, t."aggregate_id"::text AS aggregate_id, t."event_type"::text AS event_type, t."topic"::text AS topic, coalesce(t."retry_count", 0)::int4 AS attempts, (t."created_at" AT TIME ZONE 'Asia/Kolkata') AS created, NULL::text AS headers, t."payload" AS payload, CASE
  WHEN ((t."next_retry_time" IS NOT NULL AND (t."next_retry_time" AT TIME ZONE 'Asia/Kolkata') > (t."created_at" AT TIME ZONE 'Asia/Kolkata')) AND (((t."status" = 'PENDING'::character varying(10) AND coalesce(t."retry_count", 0) = 0) OR (t."status" = 'PENDING'::character varying(10) AND coalesce(t."retry_count", 0) = 1)) AND NOT (coalesce(t."last_error", '') <> ''))) THEN (t."next_retry_time" AT TIME ZONE 'Asia/Kolkata') END AS stamp, (t."next_retry_time" IS NOT NULL AND t."status" = 'PENDING'::character varying(10) AND coalesce(t."retry_count", 0) = 0 AND ((t."next_retry_time" AT TIME ZONE 'Asia/Kolkata') <= (t."created_at" AT TIME ZONE 'Asia/Kolkata') + interval '10 ms') IS NOT TRUE) AS delayed
FROM "shop"."Outbox.Event" t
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
FROM (SELECT t."next_retry_time" AS at, t."id"::int8 AS id, CASE
  WHEN (t."next_retry_time" IS NOT NULL AND t."status" = 'PENDING'::character varying(10) AND ((coalesce(((t."next_retry_time" AT TIME ZONE 'Asia/Kolkata') > (t."created_at" AT TIME ZONE 'Asia/Kolkata') + interval '60000 ms' AND (t."next_retry_time" AT TIME ZONE 'Asia/Kolkata') > (t."updated_at" AT TIME ZONE 'Asia/Kolkata') + interval '60000 ms'), (t."next_retry_time" AT TIME ZONE 'Asia/Kolkata') > (t."created_at" AT TIME ZONE 'Asia/Kolkata') + interval '60000 ms', (t."next_retry_time" AT TIME ZONE 'Asia/Kolkata') > (t."updated_at" AT TIME ZONE 'Asia/Kolkata') + interval '60000 ms')) IS TRUE) AND (coalesce(t."retry_count", 0) = 0 AND NOT (coalesce(t."last_error", '') <> ''))) THEN 6
  WHEN t."status" = 'PENDING'::character varying(10) THEN CASE
  WHEN ((t."next_retry_time" IS NULL OR t."next_retry_time" <= (statement_timestamp() AT TIME ZONE 'Asia/Kolkata') OR t."next_retry_time" = 'infinity') OR ((t."next_retry_time" IS NOT NULL AND t."status" = 'PENDING'::character varying(10) AND NOT ((t."next_retry_time" IS NULL OR t."next_retry_time" <= (statement_timestamp() AT TIME ZONE 'Asia/Kolkata') OR t."next_retry_time" = 'infinity')) AND (((coalesce(((t."next_retry_time" AT TIME ZONE 'Asia/Kolkata') > (t."created_at" AT TIME ZONE 'Asia/Kolkata') + interval '1000 ms' AND (t."next_retry_time" AT TIME ZONE 'Asia/Kolkata') > (t."updated_at" AT TIME ZONE 'Asia/Kolkata') + interval '1000 ms'), (t."next_retry_time" AT TIME ZONE 'Asia/Kolkata') > (t."created_at" AT TIME ZONE 'Asia/Kolkata') + interval '1000 ms', (t."next_retry_time" AT TIME ZONE 'Asia/Kolkata') > (t."updated_at" AT TIME ZONE 'Asia/Kolkata') + interval '1000 ms')) IS FALSE) AND NOT ((coalesce(((t."next_retry_time" AT TIME ZONE 'Asia/Kolkata') + interval '60000 ms' >= (t."created_at" AT TIME ZONE 'Asia/Kolkata') AND (t."next_retry_time" AT TIME ZONE 'Asia/Kolkata') + interval '60000 ms' >= (t."updated_at" AT TIME ZONE 'Asia/Kolkata')), (t."next_retry_time" AT TIME ZONE 'Asia/Kolkata') + interval '60000 ms' >= (t."created_at" AT TIME ZONE 'Asia/Kolkata'), (t."next_retry_time" AT TIME ZONE 'Asia/Kolkata') + interval '60000 ms' >= (t."updated_at" AT TIME ZONE 'Asia/Kolkata'))) IS FALSE)) AND (coalesce(t."retry_count", 0) = 0 AND NOT (coalesce(t."last_error", '') <> ''))) AND (t."message_key" IS NOT NULL OR t."aggregate_id" IS NOT NULL))) THEN 1 ELSE 2 END
  WHEN (t."status" = 'PROCESSING'::character varying(10) AND (t."updated_at" > ((statement_timestamp() - interval '60000 milliseconds') AT TIME ZONE 'Asia/Kolkata') AND t."updated_at" <= greatest((statement_timestamp() AT TIME ZONE 'Asia/Kolkata') + interval '60000 milliseconds', ((statement_timestamp() - interval '60000 milliseconds') AT TIME ZONE 'Asia/Kolkata') + 2 * interval '60000 milliseconds')) IS NOT TRUE) THEN 1
  WHEN FALSE THEN 5
  WHEN ((t."status" = 'PENDING'::character varying(10) AND t."next_retry_time" IS NOT NULL AND (coalesce(t."retry_count", 0) > 0 OR (coalesce(t."last_error", '') <> ''))) OR t."status" = 'PROCESSING'::character varying(10) OR (t."status" = 'FAILED'::character varying(10) AND NOT (lower(coalesce(t."last_error", '')) LIKE 'discarded:%'))) THEN 4 ELSE 0 END AS kind, CASE
  WHEN ((t."next_retry_time" IS NOT NULL AND t."status" = 'PENDING'::character varying(10) AND NOT ((t."next_retry_time" IS NULL OR t."next_retry_time" <= (statement_timestamp() AT TIME ZONE 'Asia/Kolkata') OR t."next_retry_time" = 'infinity')) AND (((coalesce(((t."next_retry_time" AT TIME ZONE 'Asia/Kolkata') > (t."created_at" AT TIME ZONE 'Asia/Kolkata') + interval '1000 ms' AND (t."next_retry_time" AT TIME ZONE 'Asia/Kolkata') > (t."updated_at" AT TIME ZONE 'Asia/Kolkata') + interval '1000 ms'), (t."next_retry_time" AT TIME ZONE 'Asia/Kolkata') > (t."created_at" AT TIME ZONE 'Asia/Kolkata') + interval '1000 ms', (t."next_retry_time" AT TIME ZONE 'Asia/Kolkata') > (t."updated_at" AT TIME ZONE 'Asia/Kolkata') + interval '1000 ms')) IS FALSE) AND NOT ((coalesce(((t."next_retry_time" AT TIME ZONE 'Asia/Kolkata') + interval '60000 ms' >= (t."created_at" AT TIME ZONE 'Asia/Kolkata') AND (t."next_retry_time" AT TIME ZONE 'Asia/Kolkata') + interval '60000 ms' >= (t."updated_at" AT TIME ZONE 'Asia/Kolkata')), (t."next_retry_time" AT TIME ZONE 'Asia/Kolkata') + interval '60000 ms' >= (t."created_at" AT TIME ZONE 'Asia/Kolkata'), (t."next_retry_time" AT TIME ZONE 'Asia/Kolkata') + interval '60000 ms' >= (t."updated_at" AT TIME ZONE 'Asia/Kolkata'))) IS FALSE)) AND (coalesce(t."retry_count", 0) = 0 AND NOT (coalesce(t."last_error", '') <> ''))) AND (t."message_key" IS NOT NULL OR t."aggregate_id" IS NOT NULL)) THEN 3 ELSE CASE
  WHEN (t."status" = 'PENDING'::character varying(10) AND t."next_retry_time" IS NOT NULL AND (coalesce(t."retry_count", 0) > 0 OR (coalesce(t."last_error", '') <> ''))) THEN 1
  WHEN t."status" = 'PROCESSING'::character varying(10) THEN 2 ELSE 0 END END AS st, least(256::int8 + coalesce(pg_column_size(t."payload"), 0) + 0 + 0, 2000000000)::int4 AS size, (t."next_retry_time" AT TIME ZONE 'Asia/Kolkata') AS next, coalesce(t."message_key"::text, t."aggregate_id"::text) AS key, t."event_id"::text AS event_id, t."aggregate_type"::text AS aggregate_type, t."aggregate_id"::text AS aggregate_id, t."event_type"::text AS event_type, t."topic"::text AS topic, coalesce(t."retry_count", 0)::int4 AS attempts, (t."created_at" AT TIME ZONE 'Asia/Kolkata') AS created, NULL::text AS headers, t."payload" AS payload, CASE
  WHEN ((t."next_retry_time" IS NOT NULL AND (t."next_retry_time" AT TIME ZONE 'Asia/Kolkata') > (t."created_at" AT TIME ZONE 'Asia/Kolkata')) AND (((t."status" = 'PENDING'::character varying(10) AND coalesce(t."retry_count", 0) = 0) OR (t."status" = 'PENDING'::character varying(10) AND coalesce(t."retry_count", 0) = 1)) AND NOT (coalesce(t."last_error", '') <> ''))) THEN (t."next_retry_time" AT TIME ZONE 'Asia/Kolkata') END AS stamp, (t."next_retry_time" IS NOT NULL AND t."status" = 'PENDING'::character varying(10) AND coalesce(t."retry_count", 0) = 0 AND ((t."next_retry_time" AT TIME ZONE 'Asia/Kolkata') <= (t."created_at" AT TIME ZONE 'Asia/Kolkata') + interval '10 ms') IS NOT TRUE) AS delayed
FROM "shop"."Outbox.Event" t
WHERE (t."status" = 'PENDING'::character varying(10) AND t."next_retry_time" IS NOT NULL AND (coalesce(t."retry_count", 0) > 0 OR (coalesce(t."last_error", '') <> ''))) AND t."next_retry_time" <= (statement_timestamp() AT TIME ZONE 'Asia/Kolkata')
ORDER BY t."next_retry_time", t."id" LIMIT $1::int8) k WINDOW w AS (ORDER BY k.at, k.id ROWS UNBOUNDED PRECEDING)) r
ORDER BY r.at, r.id;

-- read below the cursor
SELECT t."id"::int8
FROM "shop"."Outbox.Event" t
WHERE t."status" = 'PENDING'::character varying(10) AND t."id" <= $1::int8 AND ((t."next_retry_time" IS NULL OR t."next_retry_time" <= (statement_timestamp() AT TIME ZONE 'Asia/Kolkata') OR t."next_retry_time" = 'infinity') OR ((t."next_retry_time" IS NOT NULL AND t."status" = 'PENDING'::character varying(10) AND NOT ((t."next_retry_time" IS NULL OR t."next_retry_time" <= (statement_timestamp() AT TIME ZONE 'Asia/Kolkata') OR t."next_retry_time" = 'infinity')) AND (((coalesce(((t."next_retry_time" AT TIME ZONE 'Asia/Kolkata') > (t."created_at" AT TIME ZONE 'Asia/Kolkata') + interval '1000 ms' AND (t."next_retry_time" AT TIME ZONE 'Asia/Kolkata') > (t."updated_at" AT TIME ZONE 'Asia/Kolkata') + interval '1000 ms'), (t."next_retry_time" AT TIME ZONE 'Asia/Kolkata') > (t."created_at" AT TIME ZONE 'Asia/Kolkata') + interval '1000 ms', (t."next_retry_time" AT TIME ZONE 'Asia/Kolkata') > (t."updated_at" AT TIME ZONE 'Asia/Kolkata') + interval '1000 ms')) IS FALSE) AND NOT ((coalesce(((t."next_retry_time" AT TIME ZONE 'Asia/Kolkata') + interval '60000 ms' >= (t."created_at" AT TIME ZONE 'Asia/Kolkata') AND (t."next_retry_time" AT TIME ZONE 'Asia/Kolkata') + interval '60000 ms' >= (t."updated_at" AT TIME ZONE 'Asia/Kolkata')), (t."next_retry_time" AT TIME ZONE 'Asia/Kolkata') + interval '60000 ms' >= (t."created_at" AT TIME ZONE 'Asia/Kolkata'), (t."next_retry_time" AT TIME ZONE 'Asia/Kolkata') + interval '60000 ms' >= (t."updated_at" AT TIME ZONE 'Asia/Kolkata'))) IS FALSE)) AND (coalesce(t."retry_count", 0) = 0 AND NOT (coalesce(t."last_error", '') <> ''))) AND (t."message_key" IS NOT NULL OR t."aggregate_id" IS NOT NULL))) AND NOT (t."next_retry_time" IS NOT NULL AND t."status" = 'PENDING'::character varying(10) AND ((coalesce(((t."next_retry_time" AT TIME ZONE 'Asia/Kolkata') > (t."created_at" AT TIME ZONE 'Asia/Kolkata') + interval '60000 ms' AND (t."next_retry_time" AT TIME ZONE 'Asia/Kolkata') > (t."updated_at" AT TIME ZONE 'Asia/Kolkata') + interval '60000 ms'), (t."next_retry_time" AT TIME ZONE 'Asia/Kolkata') > (t."created_at" AT TIME ZONE 'Asia/Kolkata') + interval '60000 ms', (t."next_retry_time" AT TIME ZONE 'Asia/Kolkata') > (t."updated_at" AT TIME ZONE 'Asia/Kolkata') + interval '60000 ms')) IS TRUE) AND (coalesce(t."retry_count", 0) = 0 AND NOT (coalesce(t."last_error", '') <> ''))) AND NOT ((t."id" IN (SELECT unnest($2::int8[]))) IS TRUE) AND NOT ((coalesce(t."message_key"::text, t."aggregate_id"::text) IN (SELECT unnest($3::text[]))) IS TRUE)
ORDER BY t."id" + 0 LIMIT $4::int8;

-- mark new rows as sent
UPDATE "shop"."Outbox.Event" t
SET "status" = 'SENT'::character varying(10), "updated_at" = (clock_timestamp() AT TIME ZONE 'Asia/Kolkata'), "next_retry_time" = CASE
  WHEN (t."next_retry_time" IS NOT NULL AND t."status" = 'PENDING'::character varying(10) AND coalesce(t."retry_count", 0) = 0 AND ((t."next_retry_time" AT TIME ZONE 'Asia/Kolkata') <= (t."created_at" AT TIME ZONE 'Asia/Kolkata')) IS NOT TRUE) THEN t."next_retry_time" ELSE NULL END,
  "last_error" = NULL
FROM unnest($1::int8[], $2::text[], $3::int4[], $4::int4[], $5::int8[]) o(id, event, topic, part, off)
WHERE t."id" = ANY (ARRAY[o.id]) AND CASE
  WHEN coalesce(t."event_id"::text, '') = o.event AND ((t."status" = 'PENDING'::character varying(10) OR t."status" = 'PROCESSING'::character varying(10) OR (t."status" = 'FAILED'::character varying(10) AND NOT (lower(coalesce(t."last_error", '')) LIKE 'discarded:%')))) THEN TRUE ELSE FALSE END;

-- mark any rows
UPDATE "shop"."Outbox.Event" t
SET "status" = CASE o.k
  WHEN 0 THEN 'SENT'::character varying(10)
  WHEN 1 THEN 'PENDING'::character varying(10)
  WHEN 2 THEN 'FAILED'::character varying(10) ELSE 'PENDING'::character varying(10) END,
  "updated_at" = (clock_timestamp() AT TIME ZONE 'Asia/Kolkata'), "next_retry_time" = CASE o.k
  WHEN 0 THEN CASE
  WHEN (t."next_retry_time" IS NOT NULL AND t."status" = 'PENDING'::character varying(10) AND coalesce(t."retry_count", 0) = 0 AND ((t."next_retry_time" AT TIME ZONE 'Asia/Kolkata') <= (t."created_at" AT TIME ZONE 'Asia/Kolkata')) IS NOT TRUE) THEN t."next_retry_time" ELSE NULL END
  WHEN 1 THEN ((clock_timestamp() + o.after * interval '1 microsecond') AT TIME ZONE 'Asia/Kolkata')
  WHEN 2 THEN t."next_retry_time" ELSE t."next_retry_time" END,
  "last_error" = CASE o.k
  WHEN 0 THEN NULL
  WHEN 1 THEN o.err
  WHEN 2 THEN o.err ELSE t."last_error" END,
  "retry_count" = least(coalesce(t."retry_count", 0)::int8 + o.attempt, 32767)::int2
FROM unnest($1::int8[], $2::int2[], $3::timestamp[], $4::int4[], $5::text[], $6::int4[], $7::int8[], $8::text[], $9::int2[], $10::int2[], $11::int8[], $12::text[]) o(id, f, claim, tries, topic, part, off, event, k, attempt, after, err)
WHERE t."id" = ANY (ARRAY[o.id]) AND CASE
  WHEN coalesce(t."event_id"::text, '') = o.event AND (CASE o.k
  WHEN 0 THEN (t."status" = 'PENDING'::character varying(10) OR t."status" = 'PROCESSING'::character varying(10) OR (t."status" = 'FAILED'::character varying(10) AND NOT (lower(coalesce(t."last_error", '')) LIKE 'discarded:%'))) ELSE (t."status" = CASE o.f
  WHEN 3 THEN 'PENDING'::character varying(10)
  WHEN 1 THEN 'PENDING'::character varying(10) ELSE 'PROCESSING'::character varying(10) END) IS TRUE AND (o.claim IS NULL OR t."updated_at" = o.claim) AND (o.tries < 0 OR coalesce(t."retry_count", 0) = o.tries) END) THEN TRUE ELSE FALSE END
RETURNING t."id"::int8;

