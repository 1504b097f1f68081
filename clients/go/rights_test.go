package dui

import (
	"bytes"
	"encoding/json"
	"net/http"
	"reflect"
	"testing"
)

type fields = map[string]any

// auth calls a method of etcd's Auth API, and returns the token in the answer, if it has one.
func auth(t *testing.T, at *node, method string, request fields) string {
	t.Helper()
	body, err := json.Marshal(request)
	if err != nil {
		t.Fatal(err)
	}
	response, err := http.Post("http://"+at.client+"/v3/auth/"+method, "application/json", bytes.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	var answer struct{ Token, Message string }
	if err := json.NewDecoder(response.Body).Decode(&answer); err != nil || response.StatusCode != http.StatusOK {
		t.Fatal(method, response.Status, answer.Message, err)
	}
	return answer.Token
}

func TestAClientLearnsItsRights(t *testing.T) {
	text := func(value string) *string { return &value }
	expect := func(client *Client, want Rights) {
		t.Helper()
		if got, err := client.Rights(soon(t)); err != nil || !reflect.DeepEqual(got, want) {
			shown, _ := json.Marshal(got)
			t.Fatal(string(shown), err)
		}
	}
	nodes, nobody := startLed(t, "ann")
	ann := nodes[0]
	everything := []KeyRange{{Prefix: text("")}}
	expect(nobody, Rights{Role: "admin", Read: everything, Write: everything})

	for _, name := range []string{"root", "app"} {
		auth(t, ann, "user/add", fields{"name": name, "password": "secret"})
		auth(t, ann, "role/add", fields{"name": name})
		auth(t, ann, "user/grant", fields{"user": name, "role": name})
	}
	for _, permission := range []fields{
		{"permType": "READWRITE", "key": []byte("app/"), "range_end": []byte("app0")},
		{"permType": "READ", "key": []byte("m"), "range_end": []byte{0}},
	} {
		auth(t, ann, "role/grant", fields{"name": "app", "perm": permission})
	}
	auth(t, ann, "enable", fields{})
	app := nobody.WithToken(auth(t, ann, "authenticate", fields{"name": "app", "password": "secret"}))
	own := KeyRange{From: "app/", To: text("app0"), Prefix: text("app/")}
	// The roles of etcd do not limit shared entries.
	expect(app, Rights{
		Name: text("app"), Role: "write", Read: []KeyRange{own, {From: "m"}}, Write: []KeyRange{own},
		ReadShared: everything, WriteShared: everything,
	})
}
