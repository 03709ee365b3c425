package lint

import (
	"go/ast"
	"go/token"
	"go/types"
	"slices"
)

// uncheckedConditions are the files that Conditions skips because they predate the linters. Don't add to them.
var uncheckedConditions = []string{
	"internal/cluster/raftwire/message.go",
	"internal/harness/sim/cluster.go", "internal/store/kvmachine/decode.go", "internal/store/kvmachine/envelope.go",
	"internal/store/kvmachine/step_txn.go",
	"kv/model/compare.go", "kv/model/overlap.go", "kv/model/txn.go",
	"ledger/sidecar.go",
	"internal/harness/manualnet/network.go", "node/transport/network.go",
	"raft/config.go", "raft/configuration.go", "raft/core.go", "raft/election.go", "raft/follower.go",
	"raft/membership.go", "raft/replication.go", "raft/synced.go",
	"statemachine/pebble/disk.go", "statemachine/pebble/errors.go",
}

// Conditions finds conditions that are easy to misread, outside of tests: those that mix && and || without
// parentheses, and those that share their if with an unrelated statement.
func (t *Tree) Conditions() []Finding {
	var found []Finding
	for _, p := range t.Packages {
		for _, f := range p.code() {
			if !slices.Contains(uncheckedConditions, f.Path) {
				found = append(found, t.mixedOperators(f)...)
				found = append(found, t.hiddenStatements(f)...)
			}
		}
	}
	return found
}

// mixedOperators finds each && that is an operand of || and has no parentheses.
func (t *Tree) mixedOperators(f *File) []Finding {
	var found []Finding
	for n := range ast.Preorder(f.AST) {
		or, ok := n.(*ast.BinaryExpr)
		if !ok || or.Op != token.LOR {
			continue
		}
		for _, operand := range []ast.Expr{or.X, or.Y} {
			if and, ok := operand.(*ast.BinaryExpr); ok && and.Op == token.LAND {
				found = append(found, Finding{f.Path, t.line(and.Pos()),
					"mixes && and ||; put parentheses around " + types.ExprString(and)})
			}
		}
	}
	return found
}

// hiddenStatements finds each if whose statement belongs on the line before it. It skips an if that follows
// an else or a label, because moving its statement would change when that runs.
func (t *Tree) hiddenStatements(f *File) []Finding {
	var found []Finding
	ast.PreorderStack(f.AST, nil, func(n ast.Node, parents []ast.Node) bool {
		stmt, ok := n.(*ast.IfStmt)
		if !ok || !hidesStatement(stmt) {
			return true
		}
		switch parents[len(parents)-1].(type) {
		case *ast.BlockStmt, *ast.CaseClause, *ast.CommClause:
			found = append(found, Finding{f.Path, t.line(stmt.Pos()),
				"the condition names nothing that the statement before it sets; give the statement its own line"})
		}
		return true
	})
	return found
}

// hidesStatement reports whether stmt has the form `if A; B`, where B names nothing that A sets.
func hidesStatement(stmt *ast.IfStmt) bool {
	switch first := stmt.Init.(type) {
	case nil:
		return false
	case *ast.AssignStmt:
		// A declaration is there to limit the scope of its variables.
		return first.Tok != token.DEFINE && !containsAny(stmt.Cond, first.Lhs...)
	case *ast.IncDecStmt:
		return !containsAny(stmt.Cond, first.X)
	default:
		return true
	}
}

// containsAny reports whether one of the targets occurs in expr.
func containsAny(expr ast.Expr, targets ...ast.Expr) bool {
	for _, target := range targets {
		text := types.ExprString(target)
		for n := range ast.Preorder(expr) {
			if part, ok := n.(ast.Expr); ok && types.ExprString(part) == text {
				return true
			}
		}
	}
	return false
}
