package sql92

import (
	"fmt"
	"strings"
)

// The limits of an expression.
const (
	maxBytes = 32 << 10
	// maxTerms bounds the operands and operators. The strings of an IN list do not count.
	maxTerms = 2048
	// maxDepth bounds the nesting of parentheses, signs and NOT.
	maxDepth = 100
)

// Parse compiles an expression. An error names the position of the mistake.
func Parse(expression string) (*Filter, error) {
	if len(expression) > maxBytes {
		return nil, fmt.Errorf("an SQL filter has at most %d bytes, found %d", maxBytes, len(expression))
	}
	p := parser{scanner: scanner{input: expression}, slots: map[string]int{}}
	p.next()
	root := p.or()
	if p.token.symbol != endToken {
		p.unexpected("an operator or the end")
	}
	f := &Filter{root: p.condition(root), slots: p.slots, values: make([]string, len(p.slots)), terms: p.terms}
	if p.err != nil {
		return nil, p.err
	}
	return f, nil
}

// parser has a method for each level of precedence, from or down to primary.
type parser struct {
	scanner
	slots        map[string]int
	terms, depth int
}

// term is a parsed part of the expression, with what the type checks need to know.
type term struct {
	evaluate evaluator
	at       int
	// isCondition is set if the value is always a boolean or NULL.
	isCondition, isProperty, isLiteral bool
	literal                            value
}

// counted applies maxTerms to a new term.
func (p *parser) counted(t term) term {
	if p.terms++; p.terms > maxTerms {
		p.fail(p.token.at, "an expression has at most %d operands and operators", maxTerms)
	}
	return t
}

// test returns a new condition that starts where first does.
func (p *parser) test(first term, e evaluator) term {
	return p.counted(term{evaluate: e, at: first.at, isCondition: true})
}

func (p *parser) accept(symbol string) bool {
	if p.token.symbol != symbol {
		return false
	}
	p.next()
	return true
}

func (p *parser) expect(symbol string) {
	if !p.accept(symbol) {
		p.unexpected(symbol)
	}
}

func (p *parser) unexpected(expected string) {
	p.fail(p.token.at, "expected %s, found %s", expected, p.token)
}

// condition checks that a term can be true or false.
func (p *parser) condition(t term) evaluator {
	if t.isProperty {
		return asCondition(t.evaluate)
	}
	if !t.isCondition {
		p.fail(t.at, "expected a condition, found a number or a string")
	}
	return t.evaluate
}

// number checks that a term can be ordered.
func (p *parser) number(t term) evaluator {
	if t.isCondition || (t.isLiteral && !t.literal.isNumber()) {
		p.fail(t.at, "expected a number or a property; strings, conditions and NULL have no order")
	}
	return t.evaluate
}

func (p *parser) or() term {
	left := p.and()
	for p.accept("OR") {
		left = p.test(left, junction(true, p.condition(left), p.condition(p.and())))
	}
	return left
}

func (p *parser) and() term {
	left := p.equality()
	for p.accept("AND") {
		left = p.test(left, junction(false, p.condition(left), p.condition(p.equality())))
	}
	return left
}

func (p *parser) equality() term {
	for left := p.comparison(); ; {
		var e evaluator
		negated := false
		switch {
		case p.accept("IS"):
			negated = p.accept("NOT")
			p.expect("NULL")
			e = equal(left.evaluate, constant(value{}))
		case p.token.symbol == "=" || p.token.symbol == "<>":
			negated = p.next().symbol == "<>"
			right := p.comparison()
			p.checkEqual(left, right)
			e = equal(left.evaluate, right.evaluate)
		default:
			return left
		}
		left = p.test(left, notIf(negated, e))
	}
}

func notIf(negated bool, e evaluator) evaluator {
	if negated {
		return not(e)
	}
	return e
}

func (p *parser) checkEqual(left, right term) {
	for _, t := range []term{left, right} {
		if t.isLiteral && t.literal.kind == null {
			p.fail(t.at, "NULL cannot be compared; use IS NULL or IS NOT NULL")
		}
	}
	if left.isLiteral && right.isLiteral && left.isCondition && !right.isCondition {
		p.fail(right.at, "expected TRUE or FALSE, found a number or a string")
	}
}

var searches = map[string]func(s, pattern string) bool{
	"CONTAINS": strings.Contains, "STARTSWITH": strings.HasPrefix, "ENDSWITH": strings.HasSuffix,
}

func (p *parser) comparison() term {
	for left := p.unary(); ; {
		negated := p.accept("NOT")
		var e evaluator
		switch symbol := p.token.symbol; {
		case searches[symbol] != nil:
			p.next()
			e = search(left.evaluate, searches[symbol], p.string(), negated)
		case p.accept("BETWEEN"):
			e = p.between(left, negated)
		case p.accept("IN"):
			e = notIf(negated, p.in(left))
		case negated:
			p.unexpected("BETWEEN, IN, CONTAINS, STARTSWITH or ENDSWITH")
			return left
		case orderings[symbol] != nil:
			p.next()
			e = ordered(p.number(left), orderings[symbol], p.number(p.unary()))
		default:
			return left
		}
		left = p.test(left, e)
	}
}

func (p *parser) between(operand term, negated bool) evaluator {
	low := p.unary()
	p.expect("AND")
	high := p.unary()
	e := between(p.number(operand), p.number(low), p.number(high))
	if !negated && low.literal.isNumber() && high.literal.isNumber() {
		if order, _ := compare(low.literal, high.literal); order > 0 {
			p.fail(low.at, "the lower bound of BETWEEN is greater than the upper bound")
		}
	}
	return notIf(negated, e)
}

func (p *parser) in(operand term) evaluator {
	if !operand.isProperty {
		p.fail(operand.at, "expected a property before IN")
	}
	p.expect("(")
	set := map[string]bool{p.string(): true}
	for p.accept(",") {
		set[p.string()] = true
	}
	p.expect(")")
	return in(operand.evaluate, set)
}

func (p *parser) string() string {
	if p.token.value.kind != text {
		p.unexpected("a string in single quotes")
	}
	return p.next().value.s
}

// unary binds tighter than comparisons, even for NOT: "NOT a = 1" is "(NOT a) = 1".
func (p *parser) unary() term {
	at := p.token.at
	if p.depth > maxDepth {
		p.fail(at, "an expression is nested at most %d deep", maxDepth)
	}
	p.depth++
	defer func() { p.depth-- }()
	switch {
	case p.accept("+"):
		return p.unary()
	case p.accept("-"):
		return p.counted(term{evaluate: negate(p.unary().evaluate), at: at})
	case p.accept("NOT"):
		return p.test(term{at: at}, not(p.condition(p.unary())))
	}
	return p.primary()
}

func (p *parser) primary() term {
	t := p.token
	switch {
	case p.accept("("):
		inner := p.or()
		p.expect(")")
		return inner
	case p.accept(nameToken):
		slot, known := p.slots[t.source]
		if !known {
			slot = len(p.slots)
			p.slots[t.source] = slot
		}
		return p.counted(term{evaluate: property(slot), at: t.at, isProperty: true})
	case !p.accept(literalToken) && !p.accept("NULL"):
		p.unexpected("a property, a literal or (")
	}
	isCondition := t.value.kind == null || t.value.kind == boolean
	return p.counted(term{
		evaluate: constant(t.value), at: t.at, isCondition: isCondition, isLiteral: true, literal: t.value,
	})
}
