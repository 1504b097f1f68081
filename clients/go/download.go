// Download: reads an answer of any size, for as long as its bytes keep arriving.

package dui

import (
	"context"
	"io"
	"time"
)

// download waits for timeout until the answer begins, and then for pauseMax for each piece.
func (c *Client) download(ctx context.Context, token string, request call, address string, timeout time.Duration) ([]byte, error) {
	within, cancel := context.WithCancel(ctx)
	defer cancel()
	timer := time.AfterFunc(timeout, cancel)
	defer timer.Stop()
	explain := func(err error, waited time.Duration) error {
		if within.Err() != nil && ctx.Err() == nil {
			return failure(context.DeadlineExceeded, address, waited)
		}
		return err
	}
	response, err := c.sendWith(within, token, request, address, timeout)
	if err != nil {
		return nil, explain(err, timeout)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(timedReader{response.Body, timer, request.pauseMax})
	if err != nil {
		return nil, explain(failure(err, address, request.pauseMax), request.pauseMax)
	}
	return body, nil
}

// timedReader starts its timer anew before each read.
type timedReader struct {
	source io.Reader
	timer  *time.Timer
	limit  time.Duration
}

func (r timedReader) Read(into []byte) (int, error) {
	r.timer.Reset(r.limit)
	return r.source.Read(into)
}
