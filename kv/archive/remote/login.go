package remote

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/credentials/ec2rolecreds"
	"github.com/aws/aws-sdk-go-v2/credentials/endpointcreds"
	"github.com/aws/aws-sdk-go-v2/credentials/processcreds"
	"github.com/aws/aws-sdk-go-v2/credentials/stscreds"
	"github.com/aws/aws-sdk-go-v2/service/sts"
	"github.com/aws/aws-sdk-go-v2/service/sts/types"
	"github.com/aws/smithy-go/logging"
)

// loginTimeout bounds all steps that get a profile's keys.
const loginTimeout = 2 * time.Minute

var errNeedsMachine = errors.New("its credential_source is the role of this instance or pod: " +
	"add credentials=role to the URL to use that")

// logIn returns the keys that AWS's tools use for the profile. It asks a metadata address only if machine is set.
// region is that of the requests for a role, unless the environment or the profile has one.
func (p *profile) logIn(ctx context.Context, region string, machine bool) (aws.Credentials, error) {
	if p.RoleARN == "" && p.Credentials.HasKeys() {
		return p.Credentials, nil // This is read for every request, so it skips the SDK's set-up.
	}
	ctx, cancel := context.WithTimeout(ctx, loginTimeout)
	defer cancel()
	// The SDK calls these options for the providers that it has chosen, and sends nothing before Retrieve.
	var usesMachine bool
	var process aws.CredentialsProvider
	var cfg aws.Config
	// The SDK creates its clients for STS before it reads $AWS_ENDPOINT_URL and endpoint_url. A private server's
	// requests and tokens would go to Amazon.
	toEndpoint := func(o *sts.Options) { o.BaseEndpoint = cmp.Or(o.BaseEndpoint, cfg.BaseEndpoint) }
	cfg, err := config.LoadDefaultConfig(ctx,
		config.WithSharedConfigProfile(p.name), // Without it, the pod's web identity would come first.
		config.WithSharedConfigFiles([]string{p.configFile}),
		config.WithSharedCredentialsFiles([]string{p.keysFile}),
		config.WithDefaultRegion(cmp.Or(region, "us-east-1")),
		config.WithDefaultsMode(aws.DefaultsModeStandard), // "auto" would ask the metadata address now.
		config.WithHTTPClient(awshttp.NewBuildableClient().WithTimeout(headerTimeout)),
		config.WithLogger(logging.Nop{}),
		config.WithEC2RoleCredentialOptions(func(*ec2rolecreds.Options) { usesMachine = true }),
		config.WithEndpointCredentialOptions(func(*endpointcreds.Options) { usesMachine = true }),
		config.WithProcessCredentialOptions(func(*processcreds.Options) {
			process = credentialProcess(p.origin().CredentialProcess)
		}),
		config.WithAssumeRoleCredentialOptions(func(o *stscreds.AssumeRoleOptions) {
			if o.Client != nil { // The SDK also calls this to validate the options.
				o.Client = roleClient{o.Client, toEndpoint, process}
				process = nil // It signs for the first role of a chain only.
			}
		}),
		config.WithWebIdentityRoleCredentialOptions(func(o *stscreds.WebIdentityRoleOptions) {
			if o.Client != nil {
				o.Client = webIdentityClient{o.Client, toEndpoint}
			}
		}),
	)
	switch {
	case errors.As(err, new(config.AssumeRoleTokenProviderNotSetError)):
		return aws.Credentials{}, errors.New("its mfa_serial needs a code: " +
			`set the variables that "aws configure export-credentials --format env" prints`)
	case err != nil:
		return aws.Credentials{}, err
	case usesMachine && !p.startsFromMachine(): // The SDK falls back to the machine if a profile has no keys.
		return aws.Credentials{}, errNoCredentials
	case usesMachine && !machine:
		return aws.Credentials{}, errNeedsMachine
	case process != nil:
		return process.Retrieve(ctx)
	}
	return cfg.Credentials.Retrieve(ctx)
}

// roleClient assumes a role with keys that are checked first, and that come from process if that is set.
type roleClient struct {
	client     stscreds.AssumeRoleAPIClient
	toEndpoint func(*sts.Options)
	process    aws.CredentialsProvider
}

// AssumeRole implements stscreds.AssumeRoleAPIClient.
func (c roleClient) AssumeRole(
	ctx context.Context, in *sts.AssumeRoleInput, opts ...func(*sts.Options),
) (*sts.AssumeRoleOutput, error) {
	out, err := c.client.AssumeRole(ctx, in, append(opts, c.toEndpoint, func(o *sts.Options) {
		source := o.Credentials
		if c.process != nil {
			source = c.process
		}
		o.Credentials = aws.CredentialsProviderFunc(func(ctx context.Context) (aws.Credentials, error) {
			keys, err := source.Retrieve(ctx)
			return keys, cmp.Or(err, checkSecret(keys.SecretAccessKey))
		})
	})...)
	if err == nil {
		err = checkAnswer(out.Credentials)
	}
	if err != nil {
		return nil, fmt.Errorf("assuming the role_arn %s: %w", aws.ToString(in.RoleArn), err)
	}
	return out, nil
}

// webIdentityClient assumes a role with the token in a profile's web_identity_token_file.
type webIdentityClient struct {
	client     stscreds.AssumeRoleWithWebIdentityAPIClient
	toEndpoint func(*sts.Options)
}

// AssumeRoleWithWebIdentity implements stscreds.AssumeRoleWithWebIdentityAPIClient.
func (c webIdentityClient) AssumeRoleWithWebIdentity(
	ctx context.Context, in *sts.AssumeRoleWithWebIdentityInput, opts ...func(*sts.Options),
) (*sts.AssumeRoleWithWebIdentityOutput, error) {
	out, err := c.client.AssumeRoleWithWebIdentity(ctx, in, append(opts, c.toEndpoint)...)
	if err != nil {
		return nil, err
	}
	return out, checkAnswer(out.Credentials)
}

// checkAnswer refuses an answer at which the SDK would panic, such as that of an S3 server which knows no roles.
func checkAnswer(c *types.Credentials) error {
	if c == nil || c.AccessKeyId == nil || c.SecretAccessKey == nil || c.SessionToken == nil || c.Expiration == nil {
		return errors.New("the server's answer has no keys")
	}
	return nil
}
