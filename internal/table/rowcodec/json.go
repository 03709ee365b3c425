package rowcodec

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"reflect"
	"strconv"
	"strings"
)

const (
	// maxJSONDepth is how deep encoding/json decodes. It encodes deeper values.
	maxJSONDepth = 10_000
	// maxBlameDepth limits the search for the field that caused an error.
	maxBlameDepth = 8
	// maxPartDepth limits how deep a value that encoding/json fails on is encoded or decoded part by part.
	maxPartDepth = 100
)

func callJSONMarshal(v reflect.Value) (_ []byte, err error) {
	defer catchPanic(&err)
	if hasCycle(planFor(v.Type(), jsonFormat), v, maxJSONDepth) {
		return nil, errCycle
	}
	return json.Marshal(v.Addr().Interface())
}

func callJSONUnmarshal(data []byte, v reflect.Value) (err error) {
	defer catchPanic(&err)
	return json.Unmarshal(data, v.Addr().Interface())
}

func encodeJSON(p *plan, v reflect.Value) (data []byte, verify bool, err error) {
	data, err = callJSONMarshal(v)
	if err != nil {
		err = cmp.Or(blameValue(p, v, maxBlameDepth), err)
		return nil, false, fmt.Errorf("%w; change the value, or %s", err, jsonFormat.remedy())
	}
	verify = p.traits&(hasDoubt|hasInterface) != 0 ||
		mayHaveReplacement(data) ||
		(p.traits&hasTime != 0 && hasOddOffset(p, v)) ||
		(len(data) > maxJSONDepth && tooDeep(data))
	return data, verify, nil
}

func tooDeep(data []byte) bool {
	return bytes.Count(data, []byte("{"))+bytes.Count(data, []byte("[")) > maxJSONDepth && !json.Valid(data)
}

// blameValue returns the error of encoding v, with the path of the part that causes it.
func blameValue(p *plan, v reflect.Value, depth int) error {
	if !v.IsValid() {
		return nil
	}
	_, err := callJSONMarshal(v)
	if err == nil || depth == 0 {
		return err
	}
	switch p.form {
	case formPointer:
		return blameValue(p.elem, v.Elem(), depth)
	case formStruct:
		for _, f := range p.fields {
			if err := blameValue(f.plan, f.of(v), depth-1); err != nil {
				return inField(f.goName, err)
			}
		}
	case formList, formMap:
		for key, elem := range v.Seq2() {
			if err := blameValue(p.elem, copyOf(elem), depth-1); err != nil {
				return inElement(key, err)
			}
		}
	}
	return err
}

// decodeJSON decodes a stored row. Its error has the whole path, because that decides whether a type has changed.
func decodeJSON(p *plan, data []byte, v reflect.Value) error {
	err := decodeAnyJSON(p, data, v)
	if err == nil || !json.Valid(data) {
		return err
	}
	decode := func(p *plan, part []byte) error { return decodeAnyJSON(p, part, p.zero()) }
	return cmp.Or(blameData(p, data, maxPartDepth, decode), err)
}

// decodeAnyJSON decodes the current or a former encoding.
func decodeAnyJSON(p *plan, data []byte, v reflect.Value) error {
	if p.traits&hasSecondName != 0 && json.Valid(data) {
		// encoding/json knows only one of the names, and would skip the other without an error.
		if decodeFormerJSON(p, jsonFormat.parse(data), v, maxPartDepth) {
			return nil
		}
		v.SetZero()
	}
	err := decodeCurrentJSON(p, data, v)
	if err != nil && json.Valid(data) && decodeFormerJSON(p, jsonFormat.parse(data), v, maxPartDepth) {
		return nil
	}
	return err
}

// decodeCurrentJSON decodes what encoding/json accepts for the type as it is now.
func decodeCurrentJSON(p *plan, data []byte, v reflect.Value) error {
	if err := callJSONUnmarshal(data, v); err != nil {
		if !json.Valid(data) {
			return err
		}
		decode := func(p *plan, part []byte) error { return callJSONUnmarshal(part, p.zero()) }
		return cmp.Or(blameData(p, data, maxBlameDepth, decode), err)
	}
	if p.traits&hasTime != 0 {
		detachJSON(p, v)
	}
	if p.traits&(hasArray|hasFloat32) != 0 || (p.traits&hasFloat64 != 0 && hasLongInteger(data)) {
		return checkFit(p, bytes.TrimSpace(data))
	}
	return nil
}

// blameData returns the error of decoding valid JSON, with the path of the part that causes it.
func blameData(p *plan, data []byte, depth int, decode func(*plan, []byte) error) error {
	err := decode(p, data)
	if err == nil || depth == 0 {
		return err
	}
	_, inner := visitParts(p.indirect(), bytes.TrimSpace(data), func(p *plan, part []byte) error {
		return blameData(p, part, depth-1, decode)
	})
	if keys := p.indirect().key; inner == nil && keys != nil && keys.missingMethod() != "" {
		return keys.withMissingMethod(err)
	}
	return cmp.Or(inner, p.withMissingMethod(err))
}

// checkFit finds what encoding/json drops without an error: the end of an array, and digits of a number.
func checkFit(p *plan, data []byte) error {
	p = p.indirect()
	if p.traits&(hasArray|hasFloat32|hasFloat64) == 0 {
		return nil
	}
	if p.form == formFloat && !fitsFloat(string(bytes.Trim(data, `"`)), p.typ.Bits()) {
		return doesNotFit(string(data), p)
	}
	count, err := visitParts(p, data, checkFit)
	if err == nil && p.typ.Kind() == reflect.Array && count > p.typ.Len() {
		return doesNotFit(fmt.Sprint(count, " elements"), p)
	}
	return err
}

// visitParts calls visit for each known field or element of valid JSON, and counts all of them. A key that
// matches a field only by ignoring case counts twice, because it may also be an unknown field.
func visitParts(p *plan, data []byte, visit func(*plan, []byte) error) (count int, err error) {
	isObject := data[0] == '{' && (p.form == formStruct || p.form == formMap)
	if !isObject && (data[0] != '[' || p.form != formList) {
		return 0, nil
	}
	for rest := skipSeparators(data[1:]); rest[0] != '}' && rest[0] != ']'; count++ {
		var key, part []byte
		if isObject {
			key, rest = cutJSON(rest)
		}
		part, rest = cutJSON(rest)
		if p.form != formStruct {
			if err := visit(p.elem, part); err != nil {
				return 0, inElement(cmp.Or(string(key), strconv.Itoa(count)), err)
			}
			continue
		}
		name := unquote(key)
		if f := p.lookup(name); f != nil {
			if f.name != name {
				count++
			}
			if f.quoted {
				part = withoutQuotes(part)
			}
			if err := visit(f.plan, part); err != nil {
				return 0, inField(f.goName, err)
			}
		}
	}
	return count, nil
}

// withoutQuotes returns the JSON inside the value of a field that is tagged ",string", or else that value.
func withoutQuotes(part []byte) []byte {
	if inner, err := strconv.Unquote(string(part)); err == nil && json.Valid([]byte(inner)) {
		return bytes.TrimSpace([]byte(inner))
	}
	return part
}

// hasLongInteger reports whether data may have an integer that a float64 can't hold.
func hasLongInteger(data []byte) bool {
	const safeDigits = 15
	for end := safeDigits; end < len(data); {
		i := end
		for i >= end-safeDigits && '0' <= data[i] && data[i] <= '9' {
			i--
		}
		if i >= end-safeDigits {
			end = i + 1 + safeDigits
		} else if i < 0 || data[i] != '.' {
			return true
		} else {
			end += 1 + safeDigits // This is a fraction.
		}
	}
	return false
}

// fitsFloat reports whether a float of the size keeps all that an integer or a float64 would keep of a number.
func fitsFloat(number string, bits int) bool {
	f, err := strconv.ParseFloat(number, bits)
	if err != nil {
		return true // It is null.
	}
	shortest := strconv.FormatFloat(f, 'f', -1, bits)
	if number == shortest {
		return true
	}
	if !strings.ContainsAny(number, ".eE") {
		return number == strconv.FormatFloat(f, 'f', 0, 64)
	}
	wide, _ := strconv.ParseFloat(number, 64)
	return wide == f || strconv.FormatFloat(wide, 'f', -1, 64) == shortest
}
