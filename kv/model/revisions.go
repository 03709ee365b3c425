package model

import "fmt"

// checkRevisions is checkWrites for a branch with an OpNextRevision.
func checkRevisions(name string, ops []Op) error {
	start := 0
	for i := range ops {
		switch op := &ops[i]; {
		case op.Kind == OpNextRevision:
			if err := checkWrites(name, ops[start:i]); err != nil {
				return err
			}
			start = i + 1
		case (op.Kind != OpPut && op.Kind != OpDelete) || op.KeepValue || op.KeepLease:
			return &InvalidError{Field: name + " operations", Problem: fmt.Sprintf(
				"expected only plain puts and deletes in a branch with several revisions, found %v", op.Kind)}
		}
	}
	return checkWrites(name, ops[start:])
}
