package remote

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/aws/aws-sdk-go-v2/config"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
)

// profileVariables name the files of the AWS profile.
const profileVariables = "$AWS_SHARED_CREDENTIALS_FILE or $AWS_CONFIG_FILE"

// profile is the AWS profile that the environment selects, as AWS's SDK reads it.
type profile struct {
	config.SharedConfig
	name, configFile, keysFile string
	exists                     bool
	// unreadable is set if the SDK has skipped a file that exists. That file may give the profile a role.
	unreadable error
}

// loadProfile reads the profile's files. It sends no request.
func loadProfile(ctx context.Context) (*profile, error) {
	env, err := config.NewEnvConfig()
	if err != nil {
		return nil, fmt.Errorf("the AWS settings in the environment: %w", err)
	}
	p := &profile{
		name:       cmp.Or(env.SharedConfigProfile, config.DefaultSharedConfigProfile),
		configFile: cmp.Or(env.SharedConfigFile, config.DefaultSharedConfigFilename()),
		keysFile:   cmp.Or(env.SharedCredentialsFile, config.DefaultSharedCredentialsFilename()),
	}
	for _, file := range []string{p.configFile, p.keysFile} {
		marked, err := hasByteOrderMark(file)
		if marked { // The SDK would silently drop the first profile, or all of them.
			return nil, fmt.Errorf("AWS's tools can't read %s: save it as UTF-8 without a byte-order mark", file)
		}
		if err != nil && !errors.Is(err, os.ErrNotExist) {
			p.unreadable = fmt.Errorf("reading the AWS profile: %w", fs.SecretFileError(profileVariables, err))
		}
	}
	p.SharedConfig, err = config.LoadSharedConfigProfile(ctx, p.name, func(o *config.LoadSharedConfigOptions) {
		o.ConfigFiles = []string{p.configFile}
		o.CredentialsFiles = []string{p.keysFile}
	})
	if missing, ok := errors.AsType[config.SharedConfigProfileNotExistError](err); ok && missing.Profile == p.name {
		return p, nil
	}
	if err != nil {
		return nil, fmt.Errorf("the AWS profile %q: %w", p.name, err)
	}
	p.exists = true
	return p, nil
}

func hasByteOrderMark(file string) (bool, error) {
	f, err := fs.OpenFile(file, os.O_RDONLY)
	if err != nil {
		return false, err
	}
	defer f.Close()
	start, err := io.ReadAll(io.LimitReader(f, 3))
	for _, mark := range []string{"\xef\xbb\xbf", "\xff\xfe", "\xfe\xff"} {
		if bytes.HasPrefix(start, []byte(mark)) {
			return true, nil
		}
	}
	return false, err
}

// origin returns the profile at the end of the chain of source_profile, which has the first keys.
func (p *profile) origin() *config.SharedConfig {
	c := &p.SharedConfig
	for c.Source != nil {
		c = c.Source
	}
	return c
}

// startsFromMachine reports whether the profile assumes a role with the keys of the instance or container.
func (p *profile) startsFromMachine() bool {
	source := p.origin().CredentialSource
	return source == "Ec2InstanceMetadata" || source == "EcsContainer"
}

// s3Endpoint returns the profile's server for S3, or "".
func (p *profile) s3Endpoint() string {
	env, _ := config.NewEnvConfig() // loadProfile reports its error.
	if ignore := cmp.Or(env.IgnoreConfiguredEndpoints, p.IgnoreConfiguredEndpoints); ignore != nil && *ignore {
		return ""
	}
	forS3, _, _ := p.GetServiceBaseEndpoint(context.Background(), "S3") // never fails
	return cmp.Or(forS3, p.BaseEndpoint)
}
