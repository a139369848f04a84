package keystore

import (
	"bytes"
	"regexp"
	"strings"
)

var (
	pemBlock       = regexp.MustCompile(`(-----BEGIN [A-Z0-9 ]+-----)([^-]*)(-----END [A-Z0-9 ]+-----)`)
	escapedNewline = strings.NewReplacer(`\n`, "", `\r`, "", `\`, "")
)

// IsPEM reports whether data is PEM text rather than a binary store.
func IsPEM(data []byte) bool { return bytes.Contains(data, []byte("-----BEGIN ")) }

// RestorePEM restores the line breaks that PEM loses in a properties file or an environment variable.
func RestorePEM(data []byte) []byte {
	return pemBlock.ReplaceAllFunc(data, func(block []byte) []byte {
		parts := pemBlock.FindStringSubmatch(string(block))
		body := strings.Join(strings.Fields(escapedNewline.Replace(parts[2])), "")
		return []byte("\n" + parts[1] + "\n" + body + "\n" + parts[3] + "\n")
	})
}
