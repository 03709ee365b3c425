package main

import (
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

var killFor = flag.Duration("kill-for", 3*time.Second, "how long to kill the replicas in turn")

// serveVariable makes the test binary run the service.
const serveVariable = "REGISTRY_TEST_SERVE"

func TestMain(m *testing.M) {
	if os.Getenv(serveVariable) == "" {
		os.Exit(m.Run())
	}
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin) // It ends with the test's process.
		os.Exit(1)
	}()
	main()
}

// process is a replica across its restarts.
type process struct {
	dir, name, web, listen, seeds string
	cmd                           *exec.Cmd
}

// lastPort is below the ports of outgoing connections, which could take one during a restart.
var lastPort = 27000 + rand.IntN(900)

// freeAddress returns an address that is free and was not returned before.
func freeAddress() string {
	for {
		lastPort++
		address := fmt.Sprint("127.0.0.1:", lastPort)
		if l, err := net.Listen("tcp", address); err == nil && l.Close() == nil {
			return address
		}
	}
}

// start starts the process and waits until it is ready.
func (p *process) start(t *testing.T) {
	program, err := os.Executable()
	require.NoError(t, err)
	output, err := os.OpenFile(filepath.Join(p.dir, p.name+".log"), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	require.NoError(t, err)
	defer output.Close()
	p.cmd = exec.Command(program, "-node", p.name, "-http", p.web, "-listen", p.listen, "-seeds", p.seeds)
	p.cmd.Dir, p.cmd.Env, p.cmd.Stderr = p.dir, append(os.Environ(), serveVariable+"=1"), output
	_, err = p.cmd.StdinPipe()
	require.NoError(t, err)
	require.NoError(t, p.cmd.Start())
	eventually(t, p.name+" is ready", func() bool {
		status, _ := p.request("GET", "/readyz", "")
		return status == http.StatusOK
	})
}

func (p *process) kill() {
	if p.cmd != nil {
		_ = p.cmd.Process.Kill()
		_ = p.cmd.Wait()
	}
}

// request returns status 0 if there was no response.
func (p *process) request(method, path, body string) (status int, response string) {
	r, _ := http.NewRequest(method, "http://"+p.web+path, strings.NewReader(body))
	answer, err := http.DefaultClient.Do(r)
	if err != nil {
		return 0, err.Error()
	}
	defer answer.Body.Close()
	text, _ := io.ReadAll(answer.Body)
	return answer.StatusCode, string(text)
}

func eventually(t *testing.T, what string, holds func() bool) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); !holds(); time.Sleep(20 * time.Millisecond) {
		require.True(t, time.Now().Before(deadline), "timeout until %s", what)
	}
}

// startReplicas starts one replica, and lets two more join it.
func startReplicas(t *testing.T) (all []*process) {
	dir := t.TempDir()
	for i := range 3 {
		p := &process{dir: dir, name: fmt.Sprint("n", i+1), web: freeAddress(), listen: freeAddress()}
		if all = append(all, p); i > 0 {
			p.seeds = all[0].listen
		}
		t.Cleanup(func() {
			p.kill()
			if output, _ := os.ReadFile(filepath.Join(dir, p.name+".log")); t.Failed() {
				t.Logf("the output of %s ends with:\n%s", p.name, output[max(0, len(output)-4096):])
			}
		})
		p.start(t)
	}
	return all
}

// submitJobs submits jobs until stop is called, which returns their ids. It repeats each job at random
// replicas until one has accepted it.
func submitJobs(replicas []*process) (stop func() []string) {
	var stopped atomic.Bool
	var clients sync.WaitGroup
	accepted := make([][]string, 4)
	for c := range accepted {
		clients.Go(func() {
			deadline := time.Now().Add(time.Minute)
			for ; time.Now().Before(deadline); time.Sleep(20 * time.Millisecond) {
				id := fmt.Sprint(c, "-", len(accepted[c]))
				status, _ := replicas[rand.IntN(len(replicas))].request("PUT", "/jobs/"+id, `{"Owner":"ann","Cost":1}`)
				if status == http.StatusOK || status == http.StatusConflict {
					accepted[c], deadline = append(accepted[c], id), time.Now().Add(time.Minute)
					if stopped.Load() {
						return
					}
				}
			}
		})
	}
	return func() (ids []string) {
		stopped.Store(true)
		clients.Wait()
		for _, some := range accepted {
			ids = append(ids, some...)
		}
		return ids
	}
}

func TestNoJobIsLostOrDoubledWhenProcessesAreKilled(t *testing.T) {
	replicas := startReplicas(t)
	stop := submitJobs(replicas)
	defer stop()
	kills := 0
	for end := time.Now().Add(*killFor); kills < len(replicas) || time.Now().Before(end); kills++ {
		time.Sleep(500*time.Millisecond + rand.N(time.Second))
		victim := replicas[kills%len(replicas)]
		victim.kill()
		time.Sleep(rand.N(500 * time.Millisecond))
		victim.start(t)
	}
	ids := stop()
	t.Logf("%d jobs, %d kills", len(ids), kills)

	for _, p := range replicas {
		all := make([]Job, len(ids))
		for i, id := range ids {
			eventually(t, fmt.Sprint(p.name, " shows job ", id, " as scheduled"), func() bool {
				_, response := p.request("GET", "/jobs/"+id, "")
				return json.Unmarshal([]byte(response), &all[i]) == nil && all[i].State == "scheduled"
			})
		}
		requireScheduledOnce(t, all)
	}
	// Each job was charged once, so exactly the rest of the allowance is left.
	rest := allowance - len(ids)
	status, _ := replicas[0].request("PUT", "/jobs/rest", fmt.Sprintf(`{"Owner":"ann","Cost":%d}`, rest+1))
	require.Equal(t, http.StatusConflict, status)
	status, response := replicas[0].request("PUT", "/jobs/rest", fmt.Sprintf(`{"Owner":"ann","Cost":%d}`, rest))
	require.Equal(t, http.StatusOK, status, response)
}
