package infer

import "github.com/postrider/postrider/relay/internal/text/credential"

func (in *inference) denyCredentials() {
	var deny []any
	for _, pattern := range credential.Patterns {
		deny = append(deny, pattern)
	}
	in.set("record.headers.deny", deny, "keeps credentials out of Kafka")
}
