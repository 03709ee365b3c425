package s3test

import (
	"bufio"
	"cmp"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// Secret is the secret key that the server accepts.
const Secret = "only-for-this-test"

// Server is a running S3 server with one bucket.
type Server struct {
	// Dir holds the bucket's objects as files.
	Dir      string
	endpoint string
}

var started = regexp.MustCompile(`http://127\.0\.0\.1:[0-9]+`)

// Start runs $RCLONE, or the rclone on the PATH, until the test ends. It puts the server's credentials
// into the environment, so the test can't be parallel.
func Start(t *testing.T) *Server {
	t.Helper()
	root := t.TempDir()
	s := &Server{Dir: filepath.Join(root, "backups")}
	require.NoError(t, os.Mkdir(s.Dir, 0o700))
	t.Setenv("AWS_ACCESS_KEY_ID", "tester")
	t.Setenv("AWS_SECRET_ACCESS_KEY", Secret)
	t.Setenv("AWS_SESSION_TOKEN", "")

	cmd := exec.CommandContext(t.Context(), cmp.Or(os.Getenv("RCLONE"), "rclone"), "serve", "s3", root,
		"--addr", "127.0.0.1:0", "--auth-key", "tester,"+Secret, "--config", os.DevNull, "--cache-dir", t.TempDir())
	log, err := cmd.StderrPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start(), ".ci/tool rclone installs the S3 server; set RCLONE to the path that it prints")
	var printed strings.Builder
	for lines := bufio.NewScanner(log); s.endpoint == "" && lines.Scan(); {
		printed.WriteString(lines.Text() + "\n")
		s.endpoint = started.FindString(lines.Text())
	}
	drained := make(chan struct{})
	go func() {
		defer close(drained)
		_, _ = io.Copy(&printed, log)
	}()
	t.Cleanup(func() {
		<-drained
		_ = cmd.Wait() // the end of the test's context has killed it
		if t.Failed() {
			t.Logf("rclone:\n%s", &printed)
		}
	})
	require.NotEmpty(t, s.endpoint, "rclone did not start")
	return s
}

// URL returns the destination of a prefix in the bucket.
func (s *Server) URL(prefix string) string {
	return "s3://backups/" + prefix + "?endpoint=" + s.endpoint
}
