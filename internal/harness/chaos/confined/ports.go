package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync"

	"github.com/ledgerkv/ledgerkv/client"
)

// portOperations send requests from the unconfined process to a confined server.
var portOperations = []operation{
	{name: "clients-read", from: "load", readOnly: true, mayRefuse: true, drive: served(manyClients(readLargeRows))},
	{name: "clients-write", from: "load", mayRefuse: true, drive: served(manyClients(putLargeValues))},
	{name: "etcd-range", from: "load", readOnly: true, mayRefuse: true, drive: served(etcdOnAllKeys("range"))},
	{name: "etcd-range-small-keys", from: "small-keys", readOnly: true, mayRefuse: true,
		drive: served(etcdOnAllKeys("range"))},
	{name: "etcd-delete", from: "load", mayRefuse: true, drive: served(etcdOnAllKeys("deleterange"))},
	{name: "cmd-import-etcd", from: "load", readOnly: true, drive: served(importEtcd)},
}

// served runs a function while the operation's node is a server.
func served(use func(*trial) error) func(*trial) error {
	return func(t *trial) error {
		server, err := t.serveAlone()
		if err != nil {
			return err
		}
		err = use(t)
		if stopErr := server.stop(); stopErr != nil {
			return stopErr
		}
		return err
	}
}

// withClient connects to the first node around some calls.
func (t *trial) withClient(calls func(*trial, *client.Client) error) error {
	c, err := client.Open(client.Options{Endpoints: []string{clientAddress(1)}})
	if err != nil {
		return err
	}
	return errors.Join(calls(t, c), c.Close())
}

// manyClients makes the same calls on 32 connections at once.
func manyClients(calls func(*trial, *client.Client) error) func(*trial) error {
	return func(t *trial) (result error) {
		errs := make([]error, 32)
		var clients sync.WaitGroup
		for i := range errs {
			clients.Go(func() { errs[i] = t.withClient(calls) })
		}
		clients.Wait()
		for _, err := range errs {
			if isRefusal(err) {
				result = errRefused
			} else if err != nil {
				return err
			}
		}
		return result
	}
}

func readLargeRows(t *trial, c *client.Client) error {
	return take(20, rows.Query().Reverse().Rows(t.ctx, c))
}

func putLargeValues(t *trial, c *client.Client) error {
	for range 4 {
		if _, err := c.Put(t.ctx, []byte("large"), make([]byte, 1_000_000)); err != nil {
			return err
		}
	}
	return nil
}

// etcdOnAllKeys calls a method of etcd's JSON API.
func etcdOnAllKeys(method string) func(*trial) error {
	return func(*trial) error {
		body, err := json.Marshal(map[string]any{"key": []byte{0}, "range_end": []byte{0}})
		if err != nil {
			return err
		}
		response, err := http.Post("http://"+etcdAddress(1)+"/v3/kv/"+method, "application/json", bytes.NewReader(body))
		if err != nil {
			return err
		}
		defer response.Body.Close()
		body, err = io.ReadAll(response.Body)
		switch {
		case err != nil, response.StatusCode == http.StatusOK:
			return err
		case bytes.Contains(body, []byte("read in pages")), bytes.Contains(body, []byte("too large")):
			return errRefused
		default:
			return fmt.Errorf("%s: %s", response.Status, body)
		}
	}
}

// importEtcd copies the first node's keys through its etcd port to another cluster.
func importEtcd(t *trial) error {
	if _, err := t.serve("importer", 2, "--dir", "importer", "--peers", "n2="+peerAddress(2)); err != nil {
		return err
	}
	return offline(fmt.Sprintf("import-etcd %s --endpoints %s --timeout %s", etcdAddress(1), clientAddress(2), *timeout))(t)
}
