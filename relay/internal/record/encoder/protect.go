package encoder

import (
	"github.com/postrider/postrider/payload/protect"
	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/engine"
)

// Protection reads the configured key files. An error is a *relay.SetupError that names the configuration key.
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
	return &relay.SetupError{Kind: relay.SetupUsage, Thing: key, Reason: err.Error(),
		Fix: "correct the path or restore the file; for a first key, run postrider keys create " + args}
}

// addRules sets Transform and returns the compiled rules, or nil if there are none.
func addRules(encoder *relay.Encoder, o protect.Options) (*protect.Protector, error) {
	if len(o.Rules) == 0 {
		return nil, nil
	}
	p, err := protect.New(o)
	if err != nil {
		return nil, &relay.SetupError{Kind: relay.SetupUsage, Thing: "protect.rules", Reason: err.Error()}
	}
	encoder.Transform = func(e *relay.Event) ([]byte, *relay.Failure) {
		payload, err := p.Apply(e.ID, e.Type, e.Payload)
		if err != nil {
			return nil, &relay.Failure{Class: relay.ClassPermanent, Code: "PAYLOAD_NOT_PROTECTED", Text: err.Error(),
				Hint: "fix the row or protect.rules, then run postrider events retry EVENT_ID"}
		}
		return payload, nil
	}
	return p, nil
}
