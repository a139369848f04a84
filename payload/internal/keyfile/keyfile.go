// Package keyfile reads, creates and rotates Tink keysets stored as cleartext JSON.
package keyfile

import (
	"bytes"
	"errors"
	"fmt"
	"io"

	"github.com/tink-crypto/tink-go/v2/daead"
	"github.com/tink-crypto/tink-go/v2/insecurecleartextkeyset"
	"github.com/tink-crypto/tink-go/v2/keyset"
	"github.com/tink-crypto/tink-go/v2/prf"
	tinkpb "github.com/tink-crypto/tink-go/v2/proto/tink_go_proto"

	"github.com/postrider/postrider/internal/base/smallfile"
)

// Kind is the purpose of a keyset, as the name of its Tink template.
type Kind string

// The kinds of keysets.
const (
	Encryption Kind = "AES256_SIV"
	Hash       Kind = "HMAC_SHA256_PRF"
)

func (k Kind) template() *tinkpb.KeyTemplate {
	if k == Hash {
		return prf.HMACSHA256PRFKeyTemplate()
	}
	return daead.AESSIVKeyTemplate()
}

func (k Kind) matches(handle *keyset.Handle) bool {
	for _, key := range handle.KeysetInfo().GetKeyInfo() {
		if key.GetTypeUrl() != k.template().GetTypeUrl() {
			return false
		}
	}
	return true
}

func (k Kind) works(handle *keyset.Handle) bool {
	var err error
	if k == Hash {
		_, err = prf.NewPRFSet(handle)
	} else {
		_, err = daead.New(handle)
	}
	return err == nil
}

// Key describes a key without its secret.
type Key struct {
	ID               uint32
	Primary, Enabled bool
}

// Parse reads a keyset of the given kind.
func Parse(data []byte, kind Kind) (*keyset.Handle, error) {
	handle, err := parse(data)
	if err == nil && !kind.matches(handle) {
		return nil, fmt.Errorf("expected %s keys; encryption and hashing need separate files (see postrider keys create --help)", kind)
	}
	return handle, err
}

func parse(data []byte) (*keyset.Handle, error) {
	text, err := io.ReadAll(smallfile.Text(bytes.NewReader(data)))
	if err != nil {
		return nil, err
	}
	set, err := keyset.NewJSONReader(bytes.NewReader(text)).Read()
	if err != nil {
		return nil, unreadable(text, err)
	}
	if err := checkKeyset(set); err != nil {
		return nil, err
	}
	handle, err := handleOf(set)
	if err != nil { // not wrapped, because it could quote key material
		return nil, errors.New("a key that is not enabled is damaged; restore the file, or remove that key")
	}
	return handle, nil
}

func handleOf(set *tinkpb.Keyset) (*keyset.Handle, error) {
	var binary bytes.Buffer
	if err := keyset.NewBinaryWriter(&binary).Write(set); err != nil {
		return nil, err
	}
	return insecurecleartextkeyset.Read(keyset.NewBinaryReader(&binary))
}

func read(file string) (*keyset.Handle, error) {
	data, err := smallfile.Read(file)
	if err != nil {
		return nil, fmt.Errorf("read key file: %w", err)
	}
	handle, err := parse(data)
	if err != nil {
		return nil, fmt.Errorf("key file %s: %w", file, err)
	}
	return handle, nil
}

// List returns the keys of a file, oldest first.
func List(file string) ([]Key, error) {
	handle, err := read(file)
	if err != nil {
		return nil, err
	}
	return Keys(handle), nil
}

// Keys returns the keys of a keyset, oldest first.
func Keys(handle *keyset.Handle) []Key {
	info := handle.KeysetInfo()
	var keys []Key
	for _, key := range info.GetKeyInfo() {
		id := key.GetKeyId()
		keys = append(keys, Key{ID: id, Primary: id == info.GetPrimaryKeyId(), Enabled: key.GetStatus() == tinkpb.KeyStatusType_ENABLED})
	}
	return keys
}
