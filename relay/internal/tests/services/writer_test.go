package services

// Both articles' tables have a JSON payload, where the default is binary.
func jsonPayload(w *world) {
	w.setUp("--payload", "json")
	w.expect(w.start(current).order("first"))
	w.settle()
}
