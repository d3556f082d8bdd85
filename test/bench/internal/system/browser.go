package system

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
)

// browser opens pages in Chromium, through gateway/web/e2e/open-pages.ts. It is not safe for concurrent use.
type browser struct {
	command *exec.Cmd
	input   io.WriteCloser
	output  *bufio.Reader
}

// startBrowser returns a browser that the caller must close. webDir is the directory gateway/web.
func startBrowser(ctx context.Context, webDir string) (*browser, error) {
	command := exec.CommandContext(ctx, "node", "e2e/open-pages.ts")
	command.Dir = webDir
	command.Stderr = os.Stderr

	input, inputErr := command.StdinPipe()
	output, outputErr := command.StdoutPipe()

	if err := errors.Join(inputErr, outputErr, command.Start()); err != nil {
		return nil, fmt.Errorf("start the browser: %w", err)
	}

	b := &browser{command: command, input: input, output: bufio.NewReader(output)}
	if _, err := b.output.ReadString('\n'); err != nil {
		return nil, fmt.Errorf("start the browser: %w", errors.Join(err, b.close()))
	}
	return b, nil
}

// open returns when the page shows an element that matches selector. The script fails if that takes more than 30 s.
func (b *browser) open(url, selector string) error {
	if err := json.NewEncoder(b.input).Encode(map[string]string{"url": url, "selector": selector}); err != nil {
		return fmt.Errorf("open %s: %w", url, err)
	}

	if _, err := b.output.ReadString('\n'); err != nil {
		return fmt.Errorf("wait for %s on %s: %w", selector, url, err)
	}
	return nil
}

func (b *browser) close() error { return errors.Join(b.input.Close(), b.command.Wait()) }
