//go:build deploy

package main

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestComposeFile starts the nodes with the arguments that Compose would pass. Their client addresses
// stay names that do not resolve, as they are for a client on the host.
func TestComposeFile(t *testing.T) {
	t.Parallel()
	rendered, err := tool(t, "docker-compose", "--file", "../../deploy/compose.yaml", "config", "--format", "json")
	require.NoError(t, err)
	var file struct {
		Services map[string]struct {
			Image               string
			Entrypoint, Command []string
		}
	}
	require.NoError(t, json.Unmarshal(rendered, &file))
	require.Len(t, file.Services, 3)
	images := map[string]bool{}
	for _, service := range file.Services {
		images[service.Image] = true
	}
	require.Len(t, images, 3, "concurrent builds of one tag can fail")

	base, dir := freeBase(t), t.TempDir()
	address := func(node, port int) string { return fmt.Sprintf("127.0.0.1:%d", base+10*node+port) }
	for node := 1; node <= 3; node++ {
		name := fmt.Sprint("n", node)
		places := []string{"/data", filepath.Join(dir, name)}
		for i := 1; i <= 3; i++ {
			places = append(places, fmt.Sprintf("n%d:7412", i), address(i, 2), fmt.Sprint("0.0.0.0:", 7410+i), address(node, i))
		}
		args := slices.Concat(file.Services[name].Entrypoint[1:], file.Services[name].Command)
		for i := range args {
			args[i] = strings.NewReplacer(places...).Replace(args[i])
		}
		start(t, args...).line(t, name+" pid=")
	}
	flags := []string{"--endpoints", newSession(t, base, 3).endpoints, "--timeout", patience.String()}
	require.Zero(t, start(t, append([]string{"put", "order", "paid"}, flags...)...).end(t))
	start(t, append([]string{"get", "order"}, flags...)...).line(t, "paid")
}
