package node

import "context"

// StartAppend makes an asynchronous Append of one entry.
func StartAppend(g *Group, o AppendOptions, body []byte) (*Pending, error) {
	o.Async = true
	receipt, err := g.Append(context.Background(), o, body)
	return receipt.Pending, err
}

// startBatch makes an asynchronous Append of several entries.
func startBatch(g *Group, o AppendOptions, bodies [][]byte) (Receipt, error) {
	o.Async = true
	return g.Append(context.Background(), o, bodies...)
}

// pollBatch returns the outcome of startBatch, with the place of each entry.
func pollBatch(r Receipt) (all []Proposed, known bool, err error) {
	r.Proposed, known, err = r.Pending.Poll()
	if !known || err != nil {
		return nil, known, err
	}
	for i := range r.batch.places {
		all = append(all, r.Entry(i))
	}
	return all, true, nil
}
