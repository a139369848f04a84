package conn

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"syscall"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/kafka/kafkaauth"
	"github.com/postrider/postrider/relay/internal/kafka/settings"
)

// diagnose explains to an operator why a connection failed.
func (c *Conn) diagnose(addr string, err error) *diagnosis.Diagnosis {
	e := &diagnosis.Diagnosis{Kind: diagnosis.Unreachable, Thing: "kafka broker " + addr, Err: err}
	if credentials, ok := errors.AsType[*kafkaauth.Error](err); ok {
		e.Thing, e.Reason, e.Fix = credentials.Source, credentials.Err.Error(), diagnosis.Say(credentials.Fix)
		if isCertificate(err) {
			e.Kind = diagnosis.Usage
		}
		return e
	}
	if c.diagnoseTLS(e, err) || c.diagnoseBroker(e, err) {
		return e
	}
	var dns *net.DNSError
	switch {
	case errors.As(err, &dns):
		e.Reason, e.Fix = "host name "+dns.Name+" cannot be resolved", diagnosis.Say("check bootstrap.servers and the brokers' advertised.listeners")
	case isRefused(err):
		e.Reason, e.Fix = "connection refused", diagnosis.Say("start the broker\nor correct bootstrap.servers")
	case errors.Is(err, syscall.EHOSTUNREACH), errors.Is(err, syscall.ENETUNREACH):
		e.Reason, e.Fix = "no route to host", diagnosis.Say("check the network\nor correct bootstrap.servers")
	case isClosed(err):
		e.Reason, e.Fix = "closed the connection immediately", diagnosis.Say(c.protocolHint())
	case IsContext(err), isTimeout(err):
		e.Reason, e.Fix = "timed out waiting for a response", diagnosis.Say("check the network and firewalls\ncheck that the port belongs to a Kafka broker")
	default:
		e.Reason, e.Fix = err.Error(), diagnosis.Say("check that the port in bootstrap.servers belongs to a Kafka broker")
	}
	return e
}

func (c *Conn) protocolHint() string {
	switch c.Config.Protocol {
	case "PLAINTEXT":
		return "if the listener requires TLS or SASL, set security.protocol to SSL, SASL_PLAINTEXT or SASL_SSL"
	case "SASL_PLAINTEXT":
		return "check sasl.mechanism, user and password\nif the listener requires TLS, set security.protocol to SASL_SSL"
	case "SASL_SSL":
		return "check sasl.mechanism, user and password\nthe listener may not use TLS: compare security.protocol with the broker's listeners"
	}
	return "the listener may not use TLS: compare security.protocol with the broker's listeners"
}

const skipHostCheck = "\nor set ssl.endpoint.identification.algorithm to none, which accepts any certificate from a trusted CA"

func (c *Conn) diagnoseTLS(e *diagnosis.Diagnosis, err error) bool {
	var unknown x509.UnknownAuthorityError
	var host x509.HostnameError
	var invalid x509.CertificateInvalidError
	var header tls.RecordHeaderError
	var remote *net.OpError
	var own *settings.PropertyError
	e.Kind = diagnosis.Usage
	switch {
	case errors.As(err, &own):
		e.Thing, e.Reason = "kafka."+own.Property, own.Err.Error()
	case errors.As(err, &host) && len(host.Certificate.DNSNames)+len(host.Certificate.IPAddresses) == 0:
		e.Reason = fmt.Sprintf("its certificate has only a Common Name (%q) and no subject alternative name (SAN)", host.Certificate.Subject.CommonName)
		e.Fix = diagnosis.Say("reissue the certificate with a SAN for " + host.Host + skipHostCheck)
	case errors.As(err, &host):
		e.Reason, e.Fix = "its certificate does not match the host name: "+host.Error(), diagnosis.Say("use the certificate's host name in bootstrap.servers and advertised.listeners"+skipHostCheck)
	case errors.As(err, &unknown):
		e.Reason, e.Fix = "its certificate is signed by an untrusted CA", diagnosis.Say("set ssl.truststore.location to the CA's PEM file or a truststore that contains it")
	case errors.As(err, &invalid):
		e.Reason, e.Fix = "its certificate is not valid: "+invalid.Error(), diagnosis.Say("renew the broker's certificate\nor correct this host's clock")
	case errors.As(err, &remote) && remote.Op == "remote error": // The broker sent a TLS alert.
		e.Reason, e.Fix = "rejected the TLS handshake: "+remote.Err.Error(), diagnosis.Say("if the listener requires a client certificate, set ssl.keystore.location")
	case errors.As(err, &header):
		e.Reason, e.Fix = "the listener does not use TLS", diagnosis.Say("set security.protocol to PLAINTEXT or SASL_PLAINTEXT\nor use the port of a TLS listener")
	default:
		e.Kind = diagnosis.Unreachable
		return false
	}
	return true
}

func (c *Conn) diagnoseBroker(e *diagnosis.Diagnosis, err error) bool {
	var broker *kerr.Error
	if !errors.As(err, &broker) {
		return false
	}
	p, _ := classify(err)
	e.Reason = fmt.Sprintf("%s: %s", broker.Message, strings.TrimSuffix(broker.Description, "."))
	e.Fix = c.Hint(p.hint, "")
	switch {
	case errors.Is(err, kerr.SaslAuthenticationFailed) && c.Config.UsesIAM():
		e.Kind, e.Reason = diagnosis.Permission, fmt.Sprintf("IAM authentication failed: %q", err)
		e.Fix = diagnosis.Say("allow kafka-cluster:Connect in the IAM policy\ncheck the AWS credentials, the region and this host's clock")
	case errors.Is(err, kerr.SaslAuthenticationFailed):
		e.Kind, e.Reason = diagnosis.Permission, fmt.Sprintf("authentication as %s failed (%s)", strings.TrimPrefix(c.Config.Principal(), "User:"), broker.Message)
	case errors.Is(err, kerr.ClusterAuthorizationFailed):
		e.Kind, e.Reason = diagnosis.Permission, fmt.Sprintf("%s is not authorized to use an idempotent producer (%s)", c.Config.Principal(), broker.Message)
	case p.class == event.ClassRelay:
		e.Kind = diagnosis.Usage
	}
	return true
}

func isCertificate(err error) bool {
	var unknown x509.UnknownAuthorityError
	var host x509.HostnameError
	var invalid x509.CertificateInvalidError
	var verify *tls.CertificateVerificationError
	return errors.As(err, &unknown) || errors.As(err, &host) || errors.As(err, &invalid) || errors.As(err, &verify)
}

func isRefused(err error) bool { return errors.Is(err, syscall.ECONNREFUSED) }

// isClosed reports whether the other side closed the connection.
func isClosed(err error) bool {
	var eof *kgo.ErrFirstReadEOF
	return errors.As(err, &eof) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, io.EOF)
}

func isDNS(err error) bool {
	var dns *net.DNSError
	return errors.As(err, &dns)
}

// IsContext reports whether an error comes from a context that has ended.
func IsContext(err error) bool {
	return errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled)
}

func isTimeout(err error) bool {
	var t interface{ Timeout() bool }
	return errors.As(err, &t) && t.Timeout()
}
