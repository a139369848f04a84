package config

// Docs describes each key, for the generated reference.
var Docs = docs

// Variable returns the environment variable of a key.
func Variable(path string) string {
	k, _ := findKey(path)
	return k.variable()
}
