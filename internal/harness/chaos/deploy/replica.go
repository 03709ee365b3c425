package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/harness/testproc"
)

// callTimeout is longer than the service's own timeout, so that the service's error is the one reported.
const callTimeout = 30 * time.Second

// replica is one process of the service.
type replica struct {
	host    host
	zone    string
	disk    string
	schema  schema
	process *testproc.Process
	client  *http.Client

	// ready is the outcome of the last probe. ending is set before the drill ends the process.
	ready, ending atomic.Bool
	// endLoad ends the probes and the requests, and load counts their goroutines.
	endLoad context.CancelFunc
	load    sync.WaitGroup
}

func (r *replica) String() string { return r.host.name() }

func (r *replica) hasExited() bool {
	select {
	case <-r.process.Done():
		return true
	default:
		return false
	}
}

// statusError is a response other than 200.
type statusError struct {
	code int
	body string
}

func (e statusError) Error() string { return strings.TrimSpace(e.body) }

func hasStatus(err error, code int) bool {
	var response statusError
	return errors.As(err, &response) && response.code == code
}

// call sends a request, and decodes the response into result unless that is nil.
func (r *replica) call(ctx context.Context, method, path string, result any) error {
	request, err := http.NewRequestWithContext(ctx, method, "http://"+r.host.address()+":8080"+path, nil)
	if err != nil {
		return err
	}
	response, err := r.client.Do(request)
	if err != nil {
		return fmt.Errorf("%v: %w", r, err)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	switch {
	case err != nil:
		return fmt.Errorf("%v: %s %s: %w", r, method, path, err)
	case response.StatusCode != http.StatusOK:
		return fmt.Errorf("%v: %s %s: %w", r, method, path, statusError{response.StatusCode, string(body)})
	case result == nil:
		return nil
	}
	return json.Unmarshal(body, result)
}

// status is a replica's view of the store's members.
type status struct {
	Node, Leader string
	Voters       []string
}
