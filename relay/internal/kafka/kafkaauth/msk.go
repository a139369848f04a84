//go:build !postrider_slim

package kafkaauth

import (
	"cmp"
	"context"
	"errors"
	"regexp"
	"time"

	"github.com/aws/aws-msk-iam-sasl-signer-go/signer"
	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/credentials/stscreds"
	"github.com/aws/aws-sdk-go-v2/service/sts"
	"github.com/twmb/franz-go/pkg/sasl"
	saslaws "github.com/twmb/franz-go/pkg/sasl/aws"
)

// MSK authenticates to Amazon MSK with credentials from the AWS SDK's default chain.
type MSK struct {
	Option func(name string) string // the JAAS options of aws-msk-iam-auth

	identities cache[awsIdentity]
}

// NewMSK returns an MSK with these JAAS options. It fails only in a build without the AWS SDK.
func NewMSK(option func(name string) string) (*MSK, error) { return &MSK{Option: option}, nil }

type awsIdentity struct {
	aws.Credentials
	region string
}

// sessionName replaces the SDK's default, a timestamp: brokers refuse reauthentication as a different principal.
const sessionName = "postrider"

var (
	regionInHost = regexp.MustCompile(`\.([a-z]+(?:-[a-z]+)+-\d+)\.(?:amazonaws\.|api\.aws)`)
	errNoRegion  = &Error{Source: "AWS region", Err: errors.New("is not part of the broker's host name"), Fix: "set AWS_REGION"}
)

// Authenticate starts an AWS_MSK_IAM exchange with a broker.
func (m *MSK) Authenticate(ctx context.Context, broker string) (sasl.Session, []byte, error) {
	id, err := m.identity(ctx, broker)
	if err != nil {
		return nil, nil, err
	}
	auth := saslaws.Auth{AccessKey: id.AccessKeyID, SecretKey: id.SecretAccessKey, SessionToken: id.SessionToken, UserAgent: "postrider"}
	session, message, err := auth.AsManagedStreamingIAMMechanism().Authenticate(ctx, broker)
	if err != nil { // signing is local and can lack nothing else
		return nil, nil, errNoRegion
	}
	return session, message, nil
}

// Token signs a token for OAUTHBEARER.
func (m *MSK) Token(ctx context.Context, broker string) (string, error) {
	id, err := m.identity(ctx, broker)
	if err != nil {
		return "", err
	}
	if id.region == "" {
		return "", errNoRegion
	}
	token, _, err := signer.GenerateAuthTokenFromCredentialsProvider(ctx, id.region, credentials.StaticCredentialsProvider{Value: id.Credentials})
	return token, err
}

func (m *MSK) identity(ctx context.Context, broker string) (awsIdentity, error) {
	var region string
	if match := regionInHost.FindStringSubmatch(broker); match != nil {
		region = match[1]
	}
	id, err := m.identities.get(ctx, func(ctx context.Context) (awsIdentity, time.Duration, error) {
		id, err := m.retrieve(ctx, region)
		if !id.CanExpire {
			return id, 0, err // not cached, so a rewritten credentials file takes effect
		}
		return id, time.Until(id.Expires), err
	})
	if err != nil {
		return id, &Error{Source: "AWS credentials", Err: err, Fix: "give the process an IAM role, or set AWS_PROFILE, or AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY\n" +
			"check awsProfileName and awsRoleArn in sasl.jaas.config"}
	}
	id.region = cmp.Or(region, id.region)
	return id, nil
}

func (m *MSK) retrieve(ctx context.Context, defaultRegion string) (awsIdentity, error) {
	cfg, err := config.LoadDefaultConfig(ctx, config.WithSharedConfigProfile(m.Option("awsProfileName")), config.WithDefaultRegion(defaultRegion),
		config.WithAssumeRoleCredentialOptions(func(o *stscreds.AssumeRoleOptions) {
			o.RoleSessionName = cmp.Or(o.RoleSessionName, sessionName)
		}),
		config.WithWebIdentityRoleCredentialOptions(func(o *stscreds.WebIdentityRoleOptions) {
			o.RoleSessionName = cmp.Or(o.RoleSessionName, sessionName)
		}))
	if err != nil {
		return awsIdentity{}, err
	}
	id := awsIdentity{region: cfg.Region}
	if role := m.Option("awsRoleArn"); role != "" {
		if key := m.Option("awsRoleAccessKeyId"); key != "" {
			cfg.Credentials = credentials.NewStaticCredentialsProvider(key, m.Option("awsRoleSecretAccessKey"), m.Option("awsRoleSessionToken"))
		}
		cfg.Region = cmp.Or(m.Option("awsStsRegion"), cfg.Region)
		cfg.Credentials = stscreds.NewAssumeRoleProvider(sts.NewFromConfig(cfg), role, func(o *stscreds.AssumeRoleOptions) {
			o.RoleSessionName = cmp.Or(m.Option("awsRoleSessionName"), sessionName)
			if external := m.Option("awsRoleExternalId"); external != "" {
				o.ExternalID = &external
			}
		})
	}
	id.Credentials, err = cfg.Credentials.Retrieve(ctx)
	return id, err
}
