//go:build postrider_slim

package kafkaauth

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/sasl"
)

var errNoAWS = errors.New("the build tag postrider_slim leaves out the AWS SDK, which MSK IAM needs")

// MSK cannot authenticate in this build.
type MSK struct{}

// NewMSK fails in this build.
func NewMSK(func(name string) string) (*MSK, error) { return nil, errNoAWS }

// Authenticate fails in this build.
func (*MSK) Authenticate(context.Context, string) (sasl.Session, []byte, error) {
	return nil, nil, errNoAWS
}

// Token fails in this build.
func (*MSK) Token(context.Context, string) (string, error) { return "", errNoAWS }
