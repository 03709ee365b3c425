package main

import (
	cryptorand "crypto/rand"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/testproc"
	"github.com/ledgerkv/ledgerkv/internal/harness/tier"
)

var killFor = flag.Duration("kill-for", 3*time.Second, "how long to kill the replicas in turn")

// serveVariable makes the test binary run the service.
const serveVariable = "REGISTRY_TEST_SERVE"

var secret = cryptorand.Text() + cryptorand.Text()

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
	running                       *testproc.Process
}

func (p *process) start(t *testing.T) {
	program, err := os.Executable()
	require.NoError(t, err)
	cmd := exec.Command(program, "-node", p.name, "-http", p.web, "-listen", p.listen, "-seeds", p.seeds)
	cmd.Dir = p.dir
	cmd.Env = append(os.Environ(), serveVariable+"=1", "REGISTRY_SECRET="+secret)
	_, err = cmd.StdinPipe()
	require.NoError(t, err)
	p.running = testproc.Start(t, cmd)
}

func (p *process) awaitReady(t *testing.T) {
	eventually(t, p.name+" is ready", func() bool {
		status, _ := p.request("GET", "/readyz", "")
		return status == http.StatusOK
	})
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

// startReplicas starts three replicas with the same seeds.
func startReplicas(t *testing.T) (all []*process) {
	dir := t.TempDir()
	seeds := []string{testproc.Address(t), testproc.Address(t), testproc.Address(t)}
	for i, listen := range seeds {
		p := &process{dir: dir, name: fmt.Sprint("n", i+1), web: testproc.Address(t), listen: listen}
		p.seeds = strings.Join(seeds, " ")
		p.start(t)
		all = append(all, p)
	}
	for _, p := range all {
		p.awaitReady(t)
	}
	return all
}

// submitJobs submits jobs until stop is called, which returns their ids. It repeats each job at random
// replicas until one has accepted it.
func submitJobs(replicas []*process, seed uint64) (stop func() []string) {
	var stopped atomic.Bool
	var clients sync.WaitGroup
	pause := tier.Pick(100*time.Millisecond, 20*time.Millisecond)
	accepted := make([][]string, 4)
	for c := range accepted {
		clients.Go(func() {
			rng := rand.New(rand.NewPCG(seed, uint64(c+1)))
			deadline := time.Now().Add(time.Minute)
			for ; time.Now().Before(deadline); time.Sleep(pause) {
				id := fmt.Sprint(c, "-", len(accepted[c]))
				status, _ := replicas[rng.IntN(len(replicas))].request("PUT", "/jobs/"+id, `{"Owner":"ann","Cost":1}`)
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
	seed := tier.Seed()
	t.Logf("seed %d", seed)
	rng := rand.New(rand.NewPCG(seed, 0))
	stop := submitJobs(replicas, seed)
	defer stop()
	kills := 0
	for end := time.Now().Add(*killFor); kills < len(replicas) || time.Now().Before(end); kills++ {
		time.Sleep(time.Duration(500+rng.IntN(1000)) * time.Millisecond)
		victim := replicas[kills%len(replicas)]
		victim.running.Kill()
		time.Sleep(time.Duration(rng.IntN(500)) * time.Millisecond)
		victim.start(t)
		victim.awaitReady(t)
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
