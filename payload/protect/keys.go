package protect

import (
	"crypto/sha256"
	"fmt"

	"github.com/tink-crypto/tink-go/v2/daead"
	"github.com/tink-crypto/tink-go/v2/prf"
	"github.com/tink-crypto/tink-go/v2/tink"

	"github.com/postrider/postrider/internal/base/smallfile"
	"github.com/postrider/postrider/payload/internal/keyfile"
)

// EncryptionKeys is a Tink AES-SIV keyset. Its primary key encrypts, and every enabled key decrypts.
// It is safe for concurrent use.
type EncryptionKeys struct {
	cipher  tink.DeterministicAEAD
	enabled map[uint32]bool
}

// LoadEncryptionKeys reads a file written by "postrider keys create".
func LoadEncryptionKeys(file string) (*EncryptionKeys, error) { return load(file, ParseEncryptionKeys) }

// ParseEncryptionKeys reads the contents of a key file, for example from a secret manager.
func ParseEncryptionKeys(data []byte) (*EncryptionKeys, error) {
	handle, err := keyfile.Parse(data, keyfile.Encryption)
	if err != nil {
		return nil, err
	}
	cipher, err := daead.New(handle)
	if err != nil {
		return nil, err
	}
	k := &EncryptionKeys{cipher: cipher, enabled: map[uint32]bool{}}
	for _, key := range keyfile.Keys(handle) {
		k.enabled[key.ID] = key.Enabled
	}
	return k, nil
}

// HashKey is the primary key of a Tink HMAC PRF keyset. It is safe for concurrent use.
type HashKey struct{ set *prf.Set }

// LoadHashKey reads a file written by "postrider keys create --hash".
func LoadHashKey(file string) (*HashKey, error) { return load(file, ParseHashKey) }

// ParseHashKey reads the contents of a hash key file.
func ParseHashKey(data []byte) (*HashKey, error) {
	handle, err := keyfile.Parse(data, keyfile.Hash)
	if err != nil {
		return nil, err
	}
	set, err := prf.NewPRFSet(handle)
	if err != nil {
		return nil, err
	}
	return &HashKey{set: set}, nil
}

func (k *HashKey) sum(text []byte) ([]byte, error) { return k.set.ComputePrimaryPRF(text, sha256.Size) }

func load[K any](file string, parse func([]byte) (*K, error)) (*K, error) {
	data, err := smallfile.Read(file)
	if err != nil {
		return nil, fmt.Errorf("read key file: %w", err)
	}
	key, err := parse(data)
	if err != nil {
		return nil, fmt.Errorf("key file %s: %w", file, err)
	}
	return key, nil
}
