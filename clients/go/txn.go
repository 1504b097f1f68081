package dui

import (
	"context"
	"net/http"
	"unicode/utf8"
)

// Txn has several operations on consistent entries. If all conditions hold, the
// operations in Success are done, and otherwise those in Failure. They are done in one
// revision. Either all operations of a list are done, or none of them.
type Txn struct {
	// Compare has at most 128 conditions.
	Compare []Compare `json:"compare,omitempty"`
	// Success and Failure have at most 128 operations each. Each operation sees the
	// results of the earlier ones. A transaction must not write the same key twice.
	Success []TxnOperation `json:"success,omitempty"`
	Failure []TxnOperation `json:"failure,omitempty"`
}

// Compare is a condition about one key; see CompareRevision and the other functions. If
// the key does not exist, all of its numbers are 0, and no value is equal to its value.
type Compare struct {
	Key string `json:"key"`
	// Is says how to compare the entry with the number or value. Default Equal.
	Is             Comparison `json:"is,omitempty"`
	Revision       *uint64    `json:"revision,omitempty"`
	CreateRevision *uint64    `json:"create_revision,omitempty"`
	Version        *uint64    `json:"version,omitempty"`
	Lease          string     `json:"lease,omitempty"`
	Value          *string    `json:"value,omitempty"`
	ValueBase64    []byte     `json:"value_base64,omitempty"`
}

// Comparison says how to compare the entry with the number or value of a condition.
type Comparison string

// The number or value of the entry is equal to that of the condition, not equal,
// greater or less.
const (
	Equal    Comparison = "="
	NotEqual Comparison = "!="
	Greater  Comparison = ">"
	Less     Comparison = "<"
)

// CompareRevision holds if the last change of the key had this revision. 0 means that
// the key does not exist.
func CompareRevision(key string, revision uint64) Compare {
	return Compare{Key: key, Revision: &revision}
}

// CompareCreateRevision holds if this revision created the key. 0 means that the key
// does not exist.
func CompareCreateRevision(key string, revision uint64) Compare {
	return Compare{Key: key, CreateRevision: &revision}
}

// CompareVersion holds if the key had this number of writes since it was created. 0
// means that the key does not exist.
func CompareVersion(key string, version uint64) Compare {
	return Compare{Key: key, Version: &version}
}

// CompareLease holds if the key has this lease.
func CompareLease(key, lease string) Compare { return Compare{Key: key, Lease: lease} }

// CompareValue holds if the key has this value.
func CompareValue(key string, value []byte) Compare {
	text, bytes := textOrBytes(value)
	return Compare{Key: key, Value: text, ValueBase64: bytes}
}

// TxnOperation is one operation of a transaction; see TxnPut, TxnGet and TxnDelete.
type TxnOperation struct {
	Op  string `json:"op"`
	Key string `json:"key"`
	// Prefix is for a get or delete. It uses all keys that begin with Key.
	Prefix      bool    `json:"prefix,omitempty"`
	Value       *string `json:"value,omitempty"`
	ValueBase64 []byte  `json:"value_base64,omitempty"`
	// Lease is for a put. It deletes the entry when this lease ends.
	Lease string `json:"lease,omitempty"`
}

// TxnPut sets the value of a key.
func TxnPut(key string, value []byte) TxnOperation {
	text, bytes := textOrBytes(value)
	return TxnOperation{Op: "put", Key: key, Value: text, ValueBase64: bytes}
}

// TxnGet reads a key.
func TxnGet(key string) TxnOperation { return TxnOperation{Op: "get", Key: key} }

// TxnDelete deletes a key.
func TxnDelete(key string) TxnOperation { return TxnOperation{Op: "delete", Key: key} }

// textOrBytes returns a value as text or as bytes. The other result is nil.
func textOrBytes(value []byte) (*string, []byte) {
	if utf8.Valid(value) {
		text := string(value)
		return &text, nil
	}
	return nil, value
}

// TxnResult is the result of a transaction.
type TxnResult struct {
	// Succeeded says whether all conditions held. If so, the operations in Success were
	// done.
	Succeeded bool `json:"succeeded"`
	// Revision is the revision of the entries after the transaction.
	Revision uint64 `json:"revision"`
	// Results are the results of the operations that were done, in their order.
	Results []TxnOperationResult `json:"results"`
}

// TxnOperationResult is the result of one operation. For a put, it is empty.
type TxnOperationResult struct {
	// Entries are the entries of a get, at most 1,000. More says whether there are others.
	Entries []ConsistentEntry `json:"entries"`
	More    bool              `json:"more"`
	// Deleted is the number of entries that a delete has deleted.
	Deleted uint64 `json:"deleted"`
}

// Txn does all operations of a transaction in one revision.
func (c *Client) Txn(ctx context.Context, txn Txn) (TxnResult, error) {
	var keys []string
	for _, condition := range txn.Compare {
		keys = append(keys, condition.Key)
	}
	for _, operations := range [][]TxnOperation{txn.Success, txn.Failure} {
		for _, operation := range operations {
			keys = append(keys, operation.Key)
		}
	}
	body, err := marshal(txn, keys)
	if err != nil {
		return TxnResult{}, err
	}
	request := call{
		method: http.MethodPost, path: "/v1/consistent:txn", contentType: "application/json", body: body,
		purpose: toWrite,
	}
	return writeOnce[TxnResult](ctx, c, request)
}
