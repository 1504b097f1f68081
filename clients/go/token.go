// Token: how a client gets a new token when a node refuses the old one.

package dui

import (
	"context"
	"errors"
	"net/http"
	"os"
	"strings"
	"sync/atomic"
)

// tokenFile is the file that a token came from. Copies of a client share it.
type tokenFile struct {
	path string
	// Nil until the file is read again.
	latest atomic.Pointer[string]
}

func isToken(text string) bool {
	return text != "" && strings.IndexFunc(text, func(r rune) bool { return r <= ' ' || r > '~' }) < 0
}

func (c *Client) presentToken() string {
	if c.tokenFile != nil && c.tokenFile.latest.Load() != nil {
		return *c.tokenFile.latest.Load()
	}
	return c.token
}

// authorized calls try with the token. If a node refuses that, and the file has another
// one, it calls try once more.
func authorized[T any](ctx context.Context, c *Client, try func(token string) (T, error)) (T, error) {
	sent := c.presentToken()
	answer, err := try(sent)
	var problem *Problem
	if c.tokenFile == nil || !errors.As(err, &problem) || problem.Status != http.StatusUnauthorized {
		return answer, err
	}
	// A hanging file must not stop the caller.
	reading, done := context.WithTimeout(ctx, c.timeout)
	go func() {
		defer done()
		c.tokenFile.reload()
	}()
	<-reading.Done()
	if token := c.presentToken(); token != sent {
		return try(token)
	}
	return answer, err
}

func (f *tokenFile) reload() {
	// A pipe would wait for another writer.
	if info, err := os.Stat(f.path); err != nil || !info.Mode().IsRegular() {
		return
	}
	if token, err := tokenOfFile(f.path); err == nil && isToken(token) {
		f.latest.Store(&token)
	}
}
