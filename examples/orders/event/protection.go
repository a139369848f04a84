package event

import (
	"bytes"
	"embed"
	"encoding/json"
	"io/fs"

	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/payload/catalog"
	"github.com/postrider/postrider/payload/protect"
)

//go:embed schemas
var files embed.FS

// demoKeys lets the example run without setup. It is public, so it protects nothing.
//
//go:embed demo-keys.json
var demoKeys []byte

// Keys loads a key file, or the demo key if file is empty.
func Keys(file string) (*protect.EncryptionKeys, error) {
	if file == "" {
		return protect.ParseEncryptionKeys(demoKeys)
	}
	return protect.LoadEncryptionKeys(file)
}

// Transforms returns the writer's steps: validate OrderCreated, then encrypt its phone number.
func Transforms(keyFile string) ([]outbox.Transform, error) {
	dir, err := fs.Sub(files, "schemas")
	if err != nil {
		return nil, err
	}
	schemas, err := catalog.LoadFS(dir)
	if err != nil {
		return nil, err
	}
	keys, err := Keys(keyFile)
	if err != nil {
		return nil, err
	}
	rules, err := protect.New(protect.Options{
		EncryptionKeys: keys,
		Rules:          []protect.Rule{{EventType: OrderCreated, Encrypt: []string{"$.phone"}}},
	})
	if err != nil {
		return nil, err
	}
	return []outbox.Transform{schemas.Transform, rules.Apply}, nil
}

// Secret is an encrypted string field. It is empty in services that do not decrypt.
type Secret string

// UnmarshalJSON skips a value that is still encrypted.
func (s *Secret) UnmarshalJSON(text []byte) error {
	if bytes.HasPrefix(text, []byte("{")) {
		return nil
	}
	return json.Unmarshal(text, (*string)(s))
}
