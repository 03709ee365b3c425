package client

import (
	"context"

	"github.com/ledgerkv/ledgerkv/internal/api/diagnosis"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// Problems asks all nodes for their problems, and returns the list that "ledgerkv status" prints, the most severe
// problem first. The list is empty if the cluster is healthy. Problems waits and fails as [Client.Status] does.
func (c *Client) Problems(ctx context.Context) ([]model.Problem, error) {
	nodes, err := c.Status(ctx)
	if err != nil {
		return nil, err
	}
	answers := make([]diagnosis.Answer, len(nodes))
	for i, n := range nodes {
		answers[i].Status = n.Report
		if !n.Reachable {
			answers[i].Status.Client = n.Endpoint
			answers[i].Failure = n.Err.Error()
		}
	}
	return diagnosis.Merge(answers), nil
}
