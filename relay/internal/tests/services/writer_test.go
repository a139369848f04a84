package services

// Both articles' tables have a JSON payload, as has the commands' table on PostgreSQL.
func jsonPayload(w *world) {
	w.setUp("--payload", "json")
	w.expect(w.start(current).order("first"))
	w.settle()
}
