// Package protect forwards to [github.com/postrider/postrider/payload/protect], and its types are aliases.
//
// Deprecated: Import that package instead. It does not require the relay module.
package protect

import "github.com/postrider/postrider/payload/protect"

// Rule lists the fields to protect in one event type.
type Rule = protect.Rule

// Options configure a Protector.
type Options = protect.Options

// Protector applies rules to payloads.
type Protector = protect.Protector

// EncryptionKeys encrypt and decrypt fields.
type EncryptionKeys = protect.EncryptionKeys

// HashKey hashes fields.
type HashKey = protect.HashKey

// New calls [protect.New].
func New(options Options) (*Protector, error) { return protect.New(options) }

// LoadEncryptionKeys calls [protect.LoadEncryptionKeys].
func LoadEncryptionKeys(file string) (*EncryptionKeys, error) {
	return protect.LoadEncryptionKeys(file)
}

// ParseEncryptionKeys calls [protect.ParseEncryptionKeys].
func ParseEncryptionKeys(data []byte) (*EncryptionKeys, error) {
	return protect.ParseEncryptionKeys(data)
}

// LoadHashKey calls [protect.LoadHashKey].
func LoadHashKey(file string) (*HashKey, error) { return protect.LoadHashKey(file) }

// ParseHashKey calls [protect.ParseHashKey].
func ParseHashKey(data []byte) (*HashKey, error) { return protect.ParseHashKey(data) }
