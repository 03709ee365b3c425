package main

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"

	"github.com/ledgerkv/ledgerkv/client"
)

// serverMemory is the limit of each server's container. The step "fill" stores more than that.
const serverMemory = 128 << 20

func composeRecipes() []recipe { return []recipe{guideCompose(), serverCompose()} }

// guideCompose deploys the guide's Compose file. Compose has no load balancer, so requests go to each container
// that was ready after the last command, and fail when it stops.
func guideCompose() recipe {
	t := &traffic{shop: guideShop{}}
	dir := filepath.Join(os.Getenv("SANDBOX"), "orders")
	file := filepath.Join(dir, "compose.yaml")
	// compose runs a command, and waits until count containers are ready.
	compose := func(ctx context.Context, count int, args ...string) error {
		if _, err := command(ctx, "", append([]string{"docker-compose", "--file", file}, args...)...); err != nil {
			return err
		}
		return awaitReplicas(ctx, func(ctx context.Context) error {
			addresses, err := readyContainers(ctx, "orders", 8080, count, writeClient)
			if err == nil && count > 0 {
				t.entries.Store(&addresses)
			}
			return err
		})
	}
	up := func(ctx context.Context, tag string) error {
		text, err := readRecipe("compose.yaml", tag)
		if err != nil {
			return err
		}
		if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
			return err
		}
		return compose(ctx, voters, "up", "--detach")
	}
	scale := func(ctx context.Context, count int) error {
		return compose(ctx, count, "up", "--detach", "--no-recreate", "--scale", "orders="+strconv.Itoa(count))
	}
	steps := []recipeStep{
		{name: "start", run: func(ctx context.Context) error {
			if err := os.WriteFile(filepath.Join(dir, ".env"), []byte("ORDERS_SECRET="+newSecret()), 0o600); err != nil {
				return err
			}
			if _, err := command(ctx, "", "podman", "volume", "create", "orders-archive"); err != nil {
				return err
			}
			return up(ctx, "1")
		}},
		{name: "scale-up", run: func(ctx context.Context) error { return scale(ctx, 5) }},
		{name: "scale-down", outage: true, run: func(ctx context.Context) error { return scale(ctx, voters) }},
		{name: "new-image", outage: true, run: func(ctx context.Context) error { return up(ctx, "2") }},
		{name: "down-and-up", outage: true, run: func(ctx context.Context) error {
			if err := compose(ctx, 0, "down", "--volumes"); err != nil {
				return err
			}
			return up(ctx, "2")
		}},
	}
	check := func(ctx context.Context) ([]string, error) { return *t.entries.Load(), checkContainers(ctx, "orders") }
	return recipe{name: "compose", steps: steps, traffic: t, check: check}
}

// serverCompose deploys deploy/compose.yaml, with the image that is already built and with a memory limit.
func serverCompose() recipe {
	servers := &serverShop{}
	t := &traffic{shop: servers}
	nodes := []string{"n1", "n2", "n3"}
	endpoints := []string{"127.0.0.1:7411", "127.0.0.1:7421", "127.0.0.1:7431"}
	secret := newSecret()
	token := newSecret()
	variables := filepath.Join(os.Getenv("SANDBOX"), "ledgerkv.env")
	changes := "services:\n"
	for _, node := range nodes {
		changes += fmt.Sprintf("  %s: {image: 'localhost/ledgerkv:1', pull_policy: never, ", node)
		changes += fmt.Sprintf("mem_limit: %d, memswap_limit: %d}\n", serverMemory, serverMemory)
	}
	compose := func(ctx context.Context, count int, args ...string) error {
		program := []string{"docker-compose", "--env-file", variables, "--file", "deploy/compose.yaml", "--file", "-"}
		if _, err := command(ctx, changes, append(program, args...)...); err != nil {
			return err
		}
		return awaitReplicas(ctx, func(ctx context.Context) error {
			_, err := readyContainers(ctx, "ledgerkv", 7413, count, adminClient(""))
			return err
		})
	}
	up := func(ctx context.Context) error {
		return compose(ctx, voters, "up", "--detach", "--no-build", "--no-recreate")
	}
	steps := []recipeStep{
		{name: "start", run: func(ctx context.Context) (err error) {
			text := fmt.Sprintf("LEDGERKV_SECRET=%s\nLEDGERKV_METRICS_TOKEN=%s\n", secret, token)
			if err := os.WriteFile(variables, []byte(text), 0o600); err != nil {
				return err
			}
			servers.client, err = client.Open(client.Options{Endpoints: endpoints, Secret: secret})
			if err != nil {
				return err
			}
			defer t.entries.Store(&endpoints)
			return up(ctx)
		}},
		t.fill(100, 2_000_000),
		{name: "restart", run: func(ctx context.Context) error {
			for _, node := range nodes {
				// Without a timeout, Podman ignores stop_grace_period here, and sends SIGKILL at once.
				if err := compose(ctx, voters, "restart", "--timeout", "60", node); err != nil {
					return err
				}
			}
			return nil
		}},
		{name: "lose-volume", run: func(ctx context.Context) error {
			if err := compose(ctx, voters-1, "rm", "--stop", "--force", "n1"); err != nil {
				return err
			}
			if _, err := command(ctx, "", "podman", "volume", "rm", "ledgerkv_n1"); err != nil {
				return err
			}
			return up(ctx)
		}},
	}
	check := func(ctx context.Context) ([]string, error) {
		if err := checkMemoryLimit(ctx, "127.0.0.1:7413", token); err != nil {
			return nil, err
		}
		return endpoints[:1], checkContainers(ctx, "ledgerkv")
	}
	return recipe{name: "server", steps: steps, traffic: t, check: check}
}

// listContainers formats each container of a Compose project.
func listContainers(ctx context.Context, project, format string) (string, error) {
	return command(ctx, "", "podman", "ps", "--all", "--filter", "label=com.docker.compose.project="+project,
		"--format", format)
}

// readyContainers returns where a port of each container is published, if there are count and all are ready there.
func readyContainers(ctx context.Context, project string, port, count int, c *http.Client) ([]string, error) {
	list, err := listContainers(ctx, project, "{{.Ports}}")
	if err != nil {
		return nil, err
	}
	var addresses []string
	for _, match := range regexp.MustCompile(fmt.Sprintf(`([\d.:]+)->%d/`, port)).FindAllStringSubmatch(list, -1) {
		if _, err := fetch(ctx, c, "GET", match[1]+"/readyz", nil); err != nil {
			return nil, err
		}
		addresses = append(addresses, match[1])
	}
	if len(addresses) != count {
		return nil, fmt.Errorf("expected %d containers, found %q", count, list)
	}
	return addresses, nil
}

// checkContainers returns an error if a container has ended by itself, for example for lack of memory.
func checkContainers(ctx context.Context, project string) error {
	ids, err := listContainers(ctx, project, "{{.ID}}")
	if err != nil {
		return err
	}
	inspect := []string{"podman", "inspect", "--format", "{{if or .RestartCount .State.OOMKilled}}{{.Name}}{{end}}"}
	ended, err := command(ctx, "", append(inspect, strings.Fields(ids)...)...)
	if names := strings.Fields(ended); len(names) > 0 {
		return fmt.Errorf("the containers %v have ended by themselves", names)
	}
	return err
}

// checkMemoryLimit returns an error unless the server at the admin port has found its container's limit.
func checkMemoryLimit(ctx context.Context, admin, token string) error {
	metrics, err := fetch(ctx, adminClient(token), "GET", admin+"/metrics", nil)
	if err != nil {
		return err
	}
	var limit float64
	if match := regexp.MustCompile(`(?m)^ledgerkv_memory_limit_bytes\S* (\S+)`).FindSubmatch(metrics); match != nil {
		limit, _ = strconv.ParseFloat(string(match[1]), 64) // 0 if it is no number
	}
	if limit <= 0 || limit > serverMemory {
		return fmt.Errorf("expected a memory limit of at most %d bytes, found %v", serverMemory, limit)
	}
	return nil
}
