package keyfile

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"strings"

	tinkpb "github.com/tink-crypto/tink-go/v2/proto/tink_go_proto"
)

// The errors of Tink and of the JSON parsers can quote key material. These give only positions, key ids and the
// names that a keyset may have.

const restore = "; restore the file"

var (
	position   = regexp.MustCompile(`\(line (\d+):(\d+)\): (unknown field|duplicate field)?`)
	wrongValue = regexp.MustCompile(`^[^"]*invalid value for \w+ field (\w+)`)
)

// unreadable says why Tink's reader has returned err for the text.
func unreadable(text []byte, err error) error {
	var syntax *json.SyntaxError
	var members map[string]json.RawMessage
	trimmed, jsonErr := bytes.TrimSpace(text), json.Unmarshal(text, &members)
	decoded, _ := base64.StdEncoding.AppendDecode(nil, trimmed)
	switch {
	case len(trimmed) == 0:
		return errors.New("it is empty" + restore)
	case bytes.Contains(decoded, []byte(`"keyData"`)):
		return errors.New("it is a keyset in base64; decode it")
	case jsonErr != nil && trimmed[0] != '{' && bytes.Contains(text, []byte("google.crypto.tink")) && !bytes.Contains(text, []byte("keyData")):
		return errors.New("it is a binary keyset; convert it with tinkey convert-keyset --in-format binary --out-format json")
	case errors.As(jsonErr, &syntax):
		if strings.Contains(syntax.Error(), "unexpected end") {
			return fmt.Errorf("the JSON is cut off at %s%s", lineAndColumn(text), restore)
		}
		return fmt.Errorf("it is not valid JSON at %s%s", lineAndColumn(text[:max(0, syntax.Offset-1)]), restore)
	case members == nil:
		return errors.New("it is not a JSON object" + restore)
	case members["encryptedKeyset"] != nil:
		return errors.New("it is encrypted with a KMS key, which is not supported; use the cleartext keyset")
	}
	at := position.FindStringSubmatch(err.Error())
	if at == nil {
		return errors.New("it is not a Tink keyset" + restore)
	}
	problem := "a value of the wrong type"
	if field := wrongValue.FindStringSubmatch(err.Error()); at[3] == "unknown field" {
		problem = "a field that Tink keysets do not have"
	} else if at[3] != "" {
		problem = "a duplicate field"
	} else if field != nil {
		problem = fmt.Sprintf("an invalid %q", field[1])
	}
	return fmt.Errorf("line %s, column %s has %s%s", at[1], at[2], problem, restore)
}

// lineAndColumn returns the position that follows the text.
func lineAndColumn(text []byte) string {
	last := text[bytes.LastIndexByte(text, '\n')+1:]
	return fmt.Sprintf("line %d, column %d", 1+bytes.Count(text, []byte("\n")), 1+len(bytes.Runes(last)))
}

func checkKeyset(set *tinkpb.Keyset) error {
	if len(set.GetKey()) == 0 {
		return errors.New(`it has no keys under "key"` + restore)
	}
	byID := map[uint32]*tinkpb.Keyset_Key{}
	for i, key := range set.GetKey() {
		err := checkKey(key)
		if byID[key.GetKeyId()] != nil {
			err = errors.New("has the keyId of an earlier key" + restore)
		}
		if err != nil {
			return fmt.Errorf("key[%d] (id %d) %w", i, key.GetKeyId(), err)
		}
		byID[key.GetKeyId()] = key
	}
	switch id := set.GetPrimaryKeyId(); {
	case byID[id] == nil:
		return errors.New("primaryKeyId is missing or names no key; set it to the keyId of an enabled key")
	case byID[id].GetStatus() != tinkpb.KeyStatusType_ENABLED:
		return fmt.Errorf("the primary key, %d, is %s; enable it, or set primaryKeyId to an enabled key", id, byID[id].GetStatus())
	}
	return nil
}

func checkKey(key *tinkpb.Keyset_Key) error {
	switch {
	case key.GetStatus() == tinkpb.KeyStatusType_UNKNOWN_STATUS:
		return errors.New("has no status; set it to ENABLED or DISABLED")
	case key.GetKeyData() == nil:
		return errors.New("has no keyData; restore the file, or remove the key if it was destroyed")
	case key.GetStatus() != tinkpb.KeyStatusType_ENABLED:
		return nil
	case key.GetKeyData().GetTypeUrl() == "":
		return errors.New("has no keyData.typeUrl" + restore)
	}
	for _, kind := range []Kind{Encryption, Hash} {
		template := kind.template()
		if key.GetKeyData().GetTypeUrl() != template.GetTypeUrl() {
			continue
		}
		// Consumers find a field's key by the prefix that TINK puts before the ciphertext.
		if got, want := key.GetOutputPrefixType(), template.GetOutputPrefixType(); got != want {
			return fmt.Errorf("has the outputPrefixType %s, which is not supported; set it to %s in every copy of the file", got, want)
		}
		alone := &tinkpb.Keyset{PrimaryKeyId: key.GetKeyId(), Key: []*tinkpb.Keyset_Key{key}}
		if handle, err := handleOf(alone); err != nil || !kind.works(handle) {
			return fmt.Errorf("has keyData that is not a whole %s key%s", kind, restore)
		}
		return nil
	}
	return fmt.Errorf("has a keyData.typeUrl other than that of %s or %s; use a file from postrider keys create", Encryption, Hash)
}
