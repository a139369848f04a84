-- read
SELECT 0, rowid, CAST("event id" AS TEXT), CAST("aggregatetype" AS TEXT), CAST("aggregateid" AS TEXT), CAST("type" AS TEXT), NULL, CAST("aggregateid" AS TEXT), CASE typeof("payload")
  WHEN 'blob' THEN iif(length("payload") = 0, '', "payload")
  WHEN 'null' THEN NULL ELSE CAST("payload" AS TEXT) END,
  NULL, CASE
  WHEN TRUE THEN 'NEW' ELSE 'UNKNOWN' END,
  0, CASE
  WHEN typeof("at") = 'text' AND CAST("at" AS INTEGER) NOT BETWEEN 1e8 AND 1e13 THEN CAST(round(unixepoch("at", 'subsec') * 1000) AS INTEGER) ELSE CAST(CASE
  WHEN abs("at") > 100000000000 THEN "at" ELSE "at" * 1000 END AS INTEGER) END,
  NULL, CAST(round(unixepoch('now', 'subsec') * 1000) AS INTEGER), NULL, 0, CAST(postrider_digest("event id", "at", "aggregateid", "type", "payload") AS TEXT), CASE
  WHEN FALSE THEN 1
  WHEN FALSE THEN CASE
  WHEN FALSE THEN 2 ELSE 3 END ELSE 0 END + CASE
  WHEN FALSE THEN 4 ELSE 0 END
FROM (SELECT rowid AS postrider_n
FROM "Out Box"
WHERE TRUE
ORDER BY rowid LIMIT 500) d CROSS JOIN "Out Box" t ON t.rowid = d.postrider_n
WHERE TRUE
ORDER BY d.postrider_n LIMIT 500;

-- mark
UPDATE "Out Box" AS t
SET FROM (SELECT value AS postrider_v
FROM json_each(?))
WHERE t.rowid = (postrider_v ->> 0) AND (postrider_v ->> 12) IN ('', CAST(postrider_digest(t."event id", t."at", t."aggregateid", t."type", t."payload") AS TEXT)) AND (CAST(t."event id" AS TEXT) = (postrider_v ->> 5) OR hex(t."event id") = (postrider_v ->> 13))
RETURNING rowid;

