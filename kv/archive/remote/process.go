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

	"github.com/kballard/go-shellquote"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/ledgerkv/ledgerkv/internal/base/textfile"
)

const (
	processTimeout = time.Minute
	// maxProcessOutput bounds the output of a credential_process, in bytes.
	maxProcessOutput = 64 << 10
	// processKeysLast is the life of keys that name no expiry. It ends, so that a running node gets rotated keys.
	processKeysLast = 15 * time.Minute
)

// runCredentialProcess returns the keys that a profile's credential_process prints, always with an expiry. It needs
// no shell, which an image may lack. Its errors quote neither the command's arguments nor its output, which may be secret.
func runCredentialProcess(ctx context.Context, command string) (credentials.Value, error) {
	if runtime.GOOS == "windows" { // A backslash is part of a path there.
		command = strings.ReplaceAll(command, `\`, `\\`)
	}
	args, err := shellquote.Split(command)
	if err != nil || len(args) == 0 {
		return credentials.Value{}, errors.New("expected a command with matching quotes")
	}
	ctx, cancel := context.WithTimeoutCause(ctx, processTimeout, fmt.Errorf("it did not end within %v", processTimeout))
	defer cancel()
	var out outputHead
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Stdout = &out
	cmd.WaitDelay = time.Second // A child of it, such as an agent, may keep the output open.
	if err := cmd.Run(); err != nil && !errors.Is(err, exec.ErrWaitDelay) {
		return credentials.Value{}, fmt.Errorf("%w; run it by hand to see why", cmp.Or(context.Cause(ctx), err))
	}
	return parseProcessOutput(out)
}

func parseProcessOutput(out []byte) (credentials.Value, error) {
	out, err := textfile.Normalize(out)
	if err != nil {
		return credentials.Value{}, fmt.Errorf("its output: %w", err)
	}
	var printed struct {
		AccessKeyID, SecretAccessKey, SessionToken string
		Expiration                                 time.Time
	}
	err = json.Unmarshal(out, &printed)
	keys := credentials.Value{
		AccessKeyID: printed.AccessKeyID, SecretAccessKey: printed.SecretAccessKey, SessionToken: printed.SessionToken,
		Expiration: printed.Expiration, SignerType: credentials.SignatureV4,
	}
	if err != nil || !complete(keys) {
		return credentials.Value{}, fmt.Errorf("expected it to print at most %d KiB of JSON with AccessKeyId, "+
			"SecretAccessKey and, if they expire, an Expiration in RFC 3339", maxProcessOutput>>10)
	}
	if keys.Expiration.IsZero() {
		keys.Expiration = time.Now().Add(processKeysLast)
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
