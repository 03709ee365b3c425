package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/harness/testproc"
)

// answerTimeout is how long a replica may take to answer a request.
const answerTimeout = 5 * time.Minute

// cluster is the replicas' processes, as their parent sees them.
type cluster [replicas]*process

// process is a replica's process.
type process struct {
	*testproc.Process
	plan      plan
	requests  *json.Encoder
	responses *json.Decoder
}

func startProcess(p plan) (*process, error) {
	program, err := os.Executable()
	if err != nil {
		return nil, err
	}
	text, err := json.Marshal(p)
	if err != nil {
		return nil, err
	}
	cmd := exec.Command(program)
	// CI raises GOGC, but the replicas have to collect garbage as they do for users.
	cmd.Env = append(os.Environ(), planVariable+"="+string(text), "GOMEMLIMIT=192MiB", "GOGC=100")
	stdin, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	started, err := testproc.Launch(cmd, p.dir()+".log")
	if err != nil {
		return nil, err
	}
	return &process{Process: started, plan: p,
		requests: json.NewEncoder(stdin), responses: json.NewDecoder(stdout)}, nil
}

// ask sends a request to all replicas at once, and returns their responses or the first error. After an error, the
// caller must kill the processes, which ends the remaining exchanges.
func (c *cluster) ask(ctx context.Context, r request) ([replicas]status, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, answerTimeout,
		fmt.Errorf("a replica has not answered %q within %v", r.Step, answerTimeout))
	defer cancel()
	var all [replicas]status
	results := make(chan error, replicas)
	for number, p := range c {
		go func() { results <- p.ask(r, &all[number]) }()
	}
	for range c {
		select {
		case err := <-results:
			if err != nil {
				return [replicas]status{}, err
			}
		case <-ctx.Done():
			return [replicas]status{}, context.Cause(ctx)
		}
	}
	return all, nil
}

func (p *process) ask(r request, into *status) error {
	err := p.requests.Encode(r)
	if err == nil {
		err = p.responses.Decode(into)
	}
	if err != nil {
		return fmt.Errorf("%s has not answered %q; see its log: %w", p.plan.name(), r.Step, err)
	}
	if into.Error != "" {
		return fmt.Errorf("%s: %s", p.plan.name(), into.Error)
	}
	return nil
}

// watchMemory records the peaks of the replicas' memory, until one passes the limit or ctx is done. The kernel keeps
// no peak of anonymous memory, so it has to poll.
func (c *cluster) watchMemory(ctx context.Context, limit uint64, peaks *[replicas]uint64) error {
	tick := time.NewTicker(100 * time.Millisecond)
	defer tick.Stop()
	for {
		for number, p := range c {
			resident, err := p.anonymousMemory()
			if err != nil {
				return err
			}
			peaks[number] = max(peaks[number], resident)
			if resident > limit {
				return fmt.Errorf("%s has %s of anonymous memory, expected at most %s",
					p.plan.name(), mebibytes(float64(resident)), mebibytes(float64(limit)))
			}
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return nil
		}
	}
}

// sample reads the counters of all replicas.
func (c *cluster) sample(ctx context.Context, at time.Duration) (sample, error) {
	statuses, err := c.ask(ctx, request{Step: stepReport})
	if err != nil {
		return sample{}, err
	}
	s := sample{at: at}
	for number, p := range c {
		u := &s.of[number]
		u.status = statuses[number]
		var errs [3]error
		u.memory, errs[0] = p.anonymousMemory()
		u.cpu, errs[1] = p.cpuTime()
		u.disk, errs[2] = diskUsage(p.plan.dir())
		if err := errors.Join(errs[:]...); err != nil {
			return sample{}, err
		}
	}
	return s, nil
}

// procFile returns what follows the last occurrence of marker in one of the process's files in /proc.
func (p *process) procFile(name, marker string) (string, error) {
	data, err := os.ReadFile(fmt.Sprintf("/proc/%d/%s", p.Cmd.Process.Pid, name))
	at := strings.LastIndex(string(data), marker)
	if err != nil || at < 0 {
		return "", errors.Join(fmt.Errorf("%s has exited, or this is not Linux; see its log", p.plan.name()), err)
	}
	return string(data[at+len(marker):]), nil
}

func (p *process) anonymousMemory() (uint64, error) {
	text, err := p.procFile("status", "RssAnon:")
	if err != nil {
		return 0, err
	}
	var kibibytes uint64
	_, err = fmt.Sscan(text, &kibibytes)
	return kibibytes << 10, err
}

func (p *process) cpuTime() (time.Duration, error) {
	const userField, tick = 11, 10 * time.Millisecond // The fields count from the end of the program's name.
	text, err := p.procFile("stat", ")")
	if err != nil {
		return 0, err
	}
	fields := strings.Fields(text)
	var user, system int64
	_, err = fmt.Sscan(strings.Join(fields[min(userField, len(fields)):], " "), &user, &system)
	return time.Duration(user+system) * tick, err
}

// diskUsage returns the size of the files below dir. Checkpoints are hard links, which count once.
func diskUsage(dir string) (total uint64, err error) {
	var seen []fs.FileInfo
	err = filepath.Walk(dir, func(_ string, info fs.FileInfo, err error) error {
		if errors.Is(err, fs.ErrNotExist) {
			return nil // The replica has just removed it.
		}
		if err != nil || info.IsDir() {
			return err
		}
		if !slices.ContainsFunc(seen, func(other fs.FileInfo) bool { return os.SameFile(info, other) }) {
			seen = append(seen, info)
			total += uint64(info.Size())
		}
		return nil
	})
	return total, err
}
