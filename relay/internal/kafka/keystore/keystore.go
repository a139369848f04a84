// Package keystore reads certificates and keys from JKS and PKCS12 stores. It detects the format from the content,
// because keytool has written PKCS12 by default since Java 9, whatever the file is called.
package keystore

import "errors"

// Errors for which the caller knows the setting to correct.
var (
	ErrPassword    = errors.New("the store's password is wrong or missing")
	ErrKeyPassword = errors.New("the key's password is wrong or missing")
)
