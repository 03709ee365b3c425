package script

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/internal/api/kvop"
	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/base/text"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// Error is a syntax error in a line of a script.
type Error struct {
	Line int
	Err  error
}

// Error returns the line number and the reason.
func (e *Error) Error() string { return fmt.Sprintf("line %d: %v", e.Line, e.Err) }

// Unwrap returns the reason.
func (e *Error) Unwrap() error { return e.Err }

// MaxLineBytes limits the length of a word before unescaping. It fits the largest value that a
// store accepts by default, with every byte escaped.
const MaxLineBytes = 20 << 20

// MaxBytes limits the total size of a transaction's keys and values to what fits into a request.
const MaxBytes = client.MaxRequestBytes

// Parse reads a transaction. It returns an *Error for invalid syntax, and also fails if reading
// fails or the script is empty.
func Parse(r io.Reader) (model.Txn, error) {
	p := parser{open: []block{{}}}
	l := lines{in: text.NewReader(r)}
	bytes, empty := 0, true
	for {
		w, err := l.next()
		if err == io.EOF {
			break
		}
		if err == nil && len(w) > 0 {
			empty = false
			err = p.add(w, l.number)
		}
		for _, x := range w {
			bytes += len(x.text)
		}
		if err == nil && bytes > MaxBytes {
			err = fmt.Errorf("the transaction is too large: "+
				"expected at most %d bytes of keys and values together, found more", MaxBytes)
		}
		if err != nil {
			return model.Txn{}, at(l.number, err)
		}
	}
	if empty {
		return model.Txn{}, fmt.Errorf("the transaction is empty: expected lines that begin with if, then or else")
	}
	if last := p.open[len(p.open)-1]; len(p.open) > 1 {
		return model.Txn{}, &Error{last.line, fmt.Errorf("the transaction that begins here has no end: " +
			"expected a line with the word end after it")}
	}
	txn := p.open[0].txn
	if err := txn.Validate(); err != nil {
		return model.Txn{}, err
	}
	return txn, nil
}

// parser holds the transactions that are still open, the outermost first.
type parser struct{ open []block }

// block is a transaction with the line and the branch in which it began.
type block struct {
	txn    model.Txn
	line   int
	branch string
}

// add adds a line to the innermost transaction, or begins or ends one.
func (p *parser) add(w []word, line int) error {
	in := &p.open[len(p.open)-1]
	begins := len(w) == 2 && w[1].isOption("txn") && (w[0].text == "then" || w[0].text == "else")
	switch {
	case begins && len(p.open) > kvlimit.MaxTxnDepth:
		return fmt.Errorf("expected transactions to be nested at most %d deep, found more", kvlimit.MaxTxnDepth)
	case begins:
		p.open = append(p.open, block{line: line, branch: w[0].text})
		return nil
	case len(w) != 1 || w[0].text != "end":
		return add(&in.txn, w)
	case len(p.open) == 1:
		return errors.New("found end, and no transaction has begun: expected a line with then txn or else txn before it")
	}
	nested := model.Nested(in.txn)
	p.open = p.open[:len(p.open)-1]
	if around := &p.open[len(p.open)-1].txn; in.branch == "then" {
		around.Success = append(around.Success, nested)
	} else {
		around.Failure = append(around.Failure, nested)
	}
	return nil
}

// at adds a line number to an error, unless it has one.
func at(line int, err error) error {
	var known *text.Error
	if errors.As(err, &known) {
		return err
	}
	return &Error{line, err}
}

// add adds a line's condition or operation.
func add(txn *model.Txn, w []word) error {
	var err error
	switch w[0].text {
	case "if":
		var c model.Compare
		if c, err = condition(w[1:]); err == nil {
			err = c.Validate()
		}
		txn.Compares = append(txn.Compares, c)
	case "then":
		txn.Success, err = addOperation(txn.Success, w)
	case "else":
		txn.Failure, err = addOperation(txn.Failure, w)
	default:
		err = fmt.Errorf("expected if, then, else or end, found %q%s",
			w[0].text, suggestion(w[0].text, "if", "then", "else", "end"))
	}
	if err == nil && max(len(txn.Compares), len(txn.Success), len(txn.Failure)) > kvlimit.MaxOps {
		err = txn.Validate() // its error names the limit that is exceeded
	}
	return err
}

func addOperation(ops []model.Op, w []word) ([]model.Op, error) {
	op, err := operation(w[0].text, w[1:])
	if err == nil {
		err = op.Validate()
	}
	return append(ops, op), err
}

func suggestion(word string, candidates ...string) string {
	if near := cli.Nearest(word, candidates); near != "" {
		return fmt.Sprintf("; did you mean %q?", near)
	}
	return ""
}

var (
	targets = map[string]model.Target{
		"version": kvop.TargetVersion, "create": kvop.TargetCreate, "mod": kvop.TargetMod,
		"value": kvop.TargetValue, "lease": kvop.TargetLease, "count": kvop.TargetCount,
		"offset": kvop.TargetNextOffset, "generation": kvop.TargetGeneration,
	}
	signs = map[string]model.Operator{"=": kvop.Equal, "!=": kvop.NotEqual, "<": kvop.Less, ">": kvop.Greater}
)

// condition reads what follows "if": TARGET KEY SIGN OPERAND, or --prefix PREFIX in place of KEY.
func condition(w []word) (model.Compare, error) {
	if len(w) == 5 && w[1].isOption("--prefix") {
		c, err := condition(slices.Delete(w, 1, 2))
		return c.ForPrefix(), err
	}
	if len(w) != 4 {
		return model.Compare{}, fmt.Errorf(
			"expected if version|create|mod|value|lease|count|offset|generation KEY =|!=|<|> OPERAND, "+
				"found %d words after if", len(w))
	}
	target, ok := targets[w[0].text]
	if !ok {
		return model.Compare{}, fmt.Errorf(
			"expected version, create, mod, value, lease, count, offset or generation after if, found %q%s",
			w[0].text, suggestion(w[0].text, slices.Sorted(maps.Keys(targets))...))
	}
	sign, ok := signs[w[2].text]
	if !ok {
		return model.Compare{}, fmt.Errorf("expected =, !=, < or > after the key, found %q", w[2].text)
	}
	c := model.Compare{Target: target, Operator: sign, Key: []byte(w[1].text)}
	if target == kvop.TargetValue {
		c.Value = []byte(w[3].text)
		return c, nil
	}
	var err error
	if c.Number, err = strconv.ParseUint(w[3].text, 10, 64); err != nil {
		return model.Compare{}, fmt.Errorf("expected a number to compare %s with, found %q", w[0].text, w[3].text)
	}
	return c, nil
}

// operation reads what follows "then" or "else".
func operation(branch string, w []word) (model.Op, error) {
	verb := ""
	if len(w) > 0 {
		verb, w = w[0].text, w[1:]
	}
	switch {
	case verb == "put" && len(w) == 2:
		return model.Put([]byte(w[0].text), []byte(w[1].text)), nil
	case verb == "add" && len(w) == 2:
		delta, err := strconv.ParseInt(w[1].text, 10, 64)
		if err != nil {
			return model.Op{}, fmt.Errorf("expected a 64-bit integer to add, found %q", w[1].text)
		}
		return model.Add([]byte(w[0].text), delta), nil
	case verb == "append" && len(w) == 2:
		return model.Append(w[0].text, []byte(w[1].text)), nil
	case verb == "get" && len(w) == 1:
		return model.Get([]byte(w[0].text)), nil
	case verb == "del" && len(w) == 1 && w[0].isOption("--all"):
		return model.DeletePrefix(nil), nil
	case verb == "del" && len(w) == 1 && w[0].isOption("--prefix"),
		verb == "del" && len(w) == 2 && w[0].text == "--prefix" && w[1].text == "":
		// This may come from an unset shell variable. Deleting all keys requires an explicit --all.
		return model.Op{}, errors.New("the PREFIX after del --prefix is empty, which would remove every key: " +
			"if that is meant, write del --all")
	case verb == "del" && len(w) == 2 && w[0].text == "--prefix":
		return model.DeletePrefix([]byte(w[1].text)), nil
	case verb == "del" && len(w) == 1:
		return model.Delete([]byte(w[0].text)), nil
	case verb == "range" && len(w) == 1:
		return model.Range(model.RangeOptions{Prefix: []byte(w[0].text)}), nil
	case operands[verb] != "":
		return model.Op{}, fmt.Errorf("expected %s after %s, found %s", operands[verb], verb, describe(w))
	}
	return model.Op{}, fmt.Errorf("expected put, get, del, range, add, append or txn after %s, found %q%s",
		branch, verb, suggestion(verb, "put", "get", "del", "range", "add", "append", "txn"))
}

// operands describes the operands of each operation.
var operands = map[string]string{
	"put": "KEY VALUE", "get": "KEY", "del": "KEY or --prefix PREFIX", "range": "PREFIX", "add": "KEY NUMBER",
	"append": "STREAM BODY",
}

func describe(w []word) string {
	if len(w) == 0 {
		return "nothing"
	}
	if len(w) > 2 {
		return fmt.Sprintf("%d words: put a word that contains spaces in double quotes", len(w))
	}
	return fmt.Sprintf("%d words", len(w))
}
