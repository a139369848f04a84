package format

import (
	"errors"
	"io/fs"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/payload/protect"
	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/record"
)

// Protection reads the configured key files. An error is a Diagnosis that names the configuration key.
func Protection(cfg *config.Config) (o protect.Options, err error) {
	o.Rules = cfg.Protect.Rules
	if file := cfg.Protect.EncryptionKeyFile; file != "" {
		if o.EncryptionKeys, err = protect.LoadEncryptionKeys(file); err != nil {
			return o, keyFileError("protect.encryption_key_file", "FILE", err)
		}
	}
	if file := cfg.Protect.HashKeyFile; file != "" {
		if o.HashKey, err = protect.LoadHashKey(file); err != nil {
			return o, keyFileError("protect.hash_key_file", "--hash FILE", err)
		}
	}
	return o, nil
}

func keyFileError(key, args string, err error) error {
	setup := diagnosis.Usage.New(key, err.Error())
	if _, unread := errors.AsType[*fs.PathError](err); unread { // An error about the content has its own remedy.
		setup.Fix = diagnosis.Say("correct the path or restore the file; for a first key, run postrider keys create " + args)
	}
	return setup
}

// addRules sets Transform and returns the compiled rules, or nil if there are none.
func addRules(encoder *record.Encoder, o protect.Options) (*protect.Protector, error) {
	if len(o.Rules) == 0 {
		return nil, nil
	}
	p, err := protect.New(o)
	if err != nil {
		return nil, diagnosis.Usage.New("protect.rules", err.Error())
	}
	encoder.Transform = func(e *event.Event) ([]byte, *event.Failure) {
		payload, err := p.Apply(e.ID, e.Type, e.Payload)
		if err != nil {
			return nil, &event.Failure{Class: event.ClassPermanent, Code: "PAYLOAD_NOT_PROTECTED", Text: err.Error(),
				Hint: diagnosis.Say("fix the row or protect.rules, then run ").Run("postrider events retry EVENT_ID")}
		}
		return payload, nil
	}
	return p, nil
}
