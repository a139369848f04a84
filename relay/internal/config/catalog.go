package config

// Catalog configures the validation of payloads. Load does not read the directory.
type Catalog struct {
	Dir string // holds one JSON Schema per event type; if empty, nothing is validated
}
