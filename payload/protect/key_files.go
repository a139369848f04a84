package protect

import "github.com/postrider/postrider/payload/internal/keyfile"

// CreateEncryptionKeys writes a file with one encryption key, readable only by its owner. If the file exists, the
// error wraps fs.ErrExist.
func CreateEncryptionKeys(file string) error {
	_, err := keyfile.Create(file, keyfile.Encryption)
	return err
}

// CreateHashKey is [CreateEncryptionKeys] for a hash key.
func CreateHashKey(file string) error {
	_, err := keyfile.Create(file, keyfile.Hash)
	return err
}

// AddEncryptionKey starts a rotation by adding a key that only decrypts. Deploy the file to every consumer and
// relay before calling [PromoteEncryptionKey]. The file is replaced atomically, and a concurrent update fails.
func AddEncryptionKey(file string) (id uint32, err error) { return keyfile.Add(file) }

// PromoteEncryptionKey finishes a rotation by making an enabled key of the file the one that encrypts.
func PromoteEncryptionKey(file string, id uint32) error { return keyfile.Promote(file, id) }

// KeyInfo describes a key without its secret.
type KeyInfo struct {
	ID      uint32
	Primary bool // it is the one that encrypts or hashes
	Enabled bool
}

// ListKeys describes the keys of an encryption or hash key file, oldest first.
func ListKeys(file string) ([]KeyInfo, error) {
	keys, err := keyfile.List(file)
	var infos []KeyInfo
	for _, key := range keys {
		infos = append(infos, KeyInfo(key))
	}
	return infos, err
}
