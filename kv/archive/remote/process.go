package remote

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"runtime"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/kballard/go-shellquote"

	"github.com/ledgerkv/ledgerkv/internal/base/textfile"
)

const (
	processTimeout = time.Minute
	// maxProcessOutput bounds the output of a credential_process, in bytes.
	maxProcessOutput = 64 << 10
	// processKeysLast is the life of keys that name no expiry. It ends, so that a running node gets rotated keys.
	processKeysLast = 15 * time.Minute
)

// credentialProcess is a profile's credential_process. It replaces the SDK's provider, which needs a shell that an
// image may lack, waits for the command's children, and quotes its output, with the keys, in errors.
type credentialProcess string

// Retrieve implements aws.CredentialsProvider. The keys always have an expiry.
func (c credentialProcess) Retrieve(ctx context.Context) (aws.Credentials, error) {
	keys, err := c.run(ctx)
	if err != nil {
		return aws.Credentials{}, fmt.Errorf("its credential_process: %w", err)
	}
	return keys, nil
}

// arguments splits the command as AWS's command line does. The SDK removes the quotes of a value that begins and ends
// with one, such as "/my tools/keys". They are put back if only that gives a program.
func (c credentialProcess) arguments() ([]string, error) {
	command := string(c)
	if runtime.GOOS == "windows" { // A backslash is part of a path there.
		command = strings.ReplaceAll(command, `\`, `\\`)
	}
	for _, quote := range []string{"", `"`, "'"} {
		if args, err := shellquote.Split(quote + command + quote); err == nil && len(args) > 0 {
			if _, err := exec.LookPath(args[0]); err == nil {
				return args, nil
			}
		}
	}
	return nil, errors.New("expected a command with matching quotes, whose program exists and may be run")
}

// run's errors quote neither the command's arguments nor its output, which may be secret.
func (c credentialProcess) run(ctx context.Context) (aws.Credentials, error) {
	args, err := c.arguments()
	if err != nil {
		return aws.Credentials{}, err
	}
	ctx, cancel := context.WithTimeoutCause(ctx, processTimeout, fmt.Errorf("it did not end within %v", processTimeout))
	defer cancel()
	var out outputHead
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Stdout = &out
	cmd.WaitDelay = time.Second // A child of it, such as an agent, may keep the output open.
	if err := cmd.Run(); err != nil && !errors.Is(err, exec.ErrWaitDelay) {
		return aws.Credentials{}, fmt.Errorf("%w; run it by hand to see why", cmp.Or(context.Cause(ctx), err))
	}
	return parseProcessOutput(out)
}

func parseProcessOutput(out []byte) (aws.Credentials, error) {
	out, err := textfile.Normalize(out)
	if err != nil {
		return aws.Credentials{}, fmt.Errorf("its output: %w", err)
	}
	var printed struct {
		AccessKeyID, SecretAccessKey, SessionToken string
		Expiration                                 time.Time
	}
	err = json.Unmarshal(out, &printed)
	keys := aws.Credentials{
		AccessKeyID: printed.AccessKeyID, SecretAccessKey: printed.SecretAccessKey, SessionToken: printed.SessionToken,
		Expires: printed.Expiration, CanExpire: true,
	}
	if err != nil || !keys.HasKeys() {
		return aws.Credentials{}, fmt.Errorf("expected it to print at most %d KiB of JSON with AccessKeyId, "+
			"SecretAccessKey and, if they expire, an Expiration in RFC 3339", maxProcessOutput>>10)
	}
	if keys.Expires.IsZero() {
		keys.Expires = time.Now().Add(processKeysLast)
	}
	return keys, nil
}

// outputHead keeps the first maxProcessOutput bytes that are written to it.
type outputHead []byte

// Write implements io.Writer.
func (h *outputHead) Write(p []byte) (int, error) {
	*h = append(*h, p[:min(len(p), maxProcessOutput-len(*h))]...)
	return len(p), nil
}
