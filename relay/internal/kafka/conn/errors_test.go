package conn

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/kafka/kafkaauth"
	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
)

// This fails when an upgrade of the library brings an error code that nobody has classified.
func TestMeanings_CoverEveryErrorCode(t *testing.T) {
	t.Parallel()
	known := 0
	for code := int16(-1); code < 1000; code++ {
		err := kerr.TypedErrorForCode(code)
		if err == nil || err.Code != code {
			continue // 0 is no error, and codes that do not exist give UNKNOWN_SERVER_ERROR
		}
		known++
		p, placed := meanings[err]
		require.True(t, placed, "%s (%d) has no place", err.Message, code)
		require.Contains(t, []event.Class{event.ClassRetriable, event.ClassPermanent, event.ClassUnavailable, event.ClassRelay}, p.class)
		require.NotEmpty(t, p.hint.String(), err.Message)
		if p.batch {
			require.Contains(t, []event.Class{event.ClassRetriable, event.ClassPermanent}, p.class, "%s: only a record can be at fault", err.Message)
		}
	}
	require.Equal(t, len(meanings), known)
}

// A temporary error must not use up an attempt, and a permanent one must not be retried.
func TestMeanings_SeparateTemporaryFromPermanentErrors(t *testing.T) {
	t.Parallel()
	want := map[*kerr.Error]event.Class{
		kerr.MessageTooLarge: event.ClassPermanent, kerr.RecordListTooLarge: event.ClassPermanent, kerr.InvalidRecord: event.ClassPermanent,
		kerr.InvalidTopicException: event.ClassPermanent, kerr.UnknownTopicOrPartition: event.ClassPermanent,
		kerr.CorruptMessage: event.ClassRetriable, kerr.UnknownServerError: event.ClassRetriable,
		kerr.NotLeaderForPartition: event.ClassUnavailable, kerr.LeaderNotAvailable: event.ClassUnavailable, kerr.NotEnoughReplicas: event.ClassUnavailable,
		kerr.NotEnoughReplicasAfterAppend: event.ClassUnavailable, kerr.RequestTimedOut: event.ClassUnavailable, kerr.KafkaStorageError: event.ClassUnavailable,
		kerr.CoordinatorNotAvailable: event.ClassUnavailable, kerr.TopicAuthorizationFailed: event.ClassUnavailable,
		kerr.OutOfOrderSequenceNumber: event.ClassUnavailable, kerr.UnknownProducerID: event.ClassUnavailable,
		kerr.SaslAuthenticationFailed: event.ClassRelay, kerr.ClusterAuthorizationFailed: event.ClassRelay, kerr.UnsupportedVersion: event.ClassRelay,
	}
	for err, class := range want {
		require.Equal(t, class, meanings[err].class, err.Message)
	}
	attempts := 0
	for _, p := range meanings {
		if p.class == event.ClassRetriable {
			attempts++
		}
	}
	require.Equal(t, 2, attempts, "few errors cost an attempt")
}

func TestClassify_LibraryAndNetworkErrors(t *testing.T) {
	t.Parallel()
	dial := &net.OpError{Op: "dial", Err: os.NewSyscallError("connect", syscall.ECONNREFUSED)}
	for _, c := range []struct {
		err   error
		class event.Class
		code  string
	}{
		{fmt.Errorf("wrapped: %w (uncompressed_bytes=1)", kerr.MessageTooLarge), event.ClassPermanent, "MESSAGE_TOO_LARGE"},
		{&kerr.Error{Message: "FROM_THE_FUTURE", Code: 999}, event.ClassUnavailable, "FROM_THE_FUTURE"},
		{kgo.ErrRecordTimeout, event.ClassUnavailable, CodeClient},
		{kgo.ErrRecordRetries, event.ClassUnavailable, CodeClient},
		{kgo.ErrAborting, event.ClassUnavailable, CodeClient},
		{kgo.ErrMaxBuffered, event.ClassUnavailable, CodeBufferFull},
		{kgo.ErrClientClosed, event.ClassUnavailable, CodeClosed},
		{&kgo.ErrDataLoss{Topic: "t"}, event.ClassUnavailable, CodeClient},
		{&kgo.ErrFirstReadEOF{}, event.ClassUnavailable, CodeUnreachable},
		{context.DeadlineExceeded, event.ClassUnavailable, CodeUnreachable},
		{fmt.Errorf("metadata: %w", dial), event.ClassUnavailable, CodeUnreachable},
		{&net.DNSError{Name: "kafka", IsNotFound: true}, event.ClassUnavailable, CodeUnreachable},
		{io.EOF, event.ClassUnavailable, CodeUnreachable},
		{x509.UnknownAuthorityError{}, event.ClassRelay, CodeTLS},
		{errors.New("something new"), event.ClassUnavailable, CodeClient},
	} {
		p, code := classify(c.err)
		require.Equal(t, c.class, p.class, "%v", c.err)
		require.Equal(t, c.code, code, "%v", c.err)
	}
}

func TestFailure_OfOneTopicDoesNotStopTheRelay(t *testing.T) {
	t.Parallel()
	s := open(t, kafkatest.Properties("a:1"), Options{})
	for err, class := range map[error]event.Class{
		kerr.PolicyViolation: event.ClassUnavailable, kerr.InvalidTimestamp: event.ClassUnavailable, kerr.InvalidReplicationFactor: event.ClassUnavailable,
		kerr.ClusterAuthorizationFailed: event.ClassRelay, kerr.SaslAuthenticationFailed: event.ClassRelay,
	} {
		require.Equal(t, class, s.Failure("orders", err).Class, "%s", err)
	}
}

func TestFailure_ACLHintIsSafeToPaste(t *testing.T) {
	t.Parallel()
	hint := func(more ...string) string {
		return open(t, kafkatest.Properties("a:1", more...), Options{}).Failure("orders", kerr.TopicAuthorizationFailed).Hint.String()
	}
	require.Contains(t, hint(), "for every unauthenticated client")
	require.Contains(t, hint("security.protocol", "SASL_PLAINTEXT", "sasl.mechanism", "PLAIN", "sasl.username", "o'neil", "sasl.password", "p"),
		`--allow-principal 'User:o'\''neil' `)
}

func TestFailure_FillsInItsHint(t *testing.T) {
	t.Parallel()
	s := open(t, kafkatest.Properties("a:1", "security.protocol", "SASL_PLAINTEXT", "sasl.mechanism", "PLAIN", "sasl.username", "app", "sasl.password", "hidden"), Options{})
	f := s.Failure("orders", kerr.TopicAuthorizationFailed)
	require.Equal(t, "add the ACL: kafka-acls.sh --bootstrap-server a:1 --command-config CLIENT_PROPERTIES_FILE --add --allow-principal 'User:app' --operation Write --operation Describe --topic 'orders'", f.Hint.String())
	require.NotContains(t, f.Error(), "hidden")
	require.Zero(t, f.Grace)
	f = s.Failure("orders", kerr.UnknownTopicOrPartition)
	require.Equal(t, time.Minute, f.Grace)
	require.Contains(t, f.Hint.String(), "--create --topic 'orders'")
}

func TestDiagnose_NamesTheSourceOfCredentials(t *testing.T) {
	t.Parallel()
	err := fmt.Errorf("log in: %w", &kafkaauth.Error{Source: "AWS credentials", Err: errors.New("no region"), Fix: "set AWS_REGION"})
	setup := new(Conn).diagnose("broker:9092", err)
	require.Equal(t, []string{"AWS credentials", "no region", "set AWS_REGION"}, []string{setup.Thing, setup.Reason, setup.Fix.String()})
}
