// Package backendtest stores recorded telemetry in real backends.
package backendtest

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"os"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/otlp/otlpfile"
)

// Read returns the items of one signal in an OTLP file as one protobuf request.
func Read(path string, signal otlp.Signal) (request []byte, err error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()

	err = otlpfile.Read(file, func(r otlpfile.Request) error {
		if r.Signal == signal {
			request = append(request, r.Body...)
		}
		return nil
	})
	return request, err
}

// LoadOTLP sends signals of a file to the OTLP/HTTP receiver at url.
func LoadOTLP(ctx context.Context, path, url string, signals ...otlp.Signal) error {
	for _, signal := range signals {
		request, err := Read(path, signal)
		if err != nil {
			return err
		}

		parts, err := otlp.Split(signal, request, otlp.Limits{Bytes: 8 << 20})
		if err != nil {
			return err
		}

		for _, part := range parts {
			if err := post(ctx, url+"/v1/"+signal.String(), part.Bytes); err != nil {
				return err
			}
		}
	}
	return nil
}

func post(ctx context.Context, url string, body []byte) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, url, bytes.NewReader(body))
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", "application/x-protobuf")
	req.Close = true

	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()

	text, err := io.ReadAll(resp.Body)
	if resp.StatusCode >= http.StatusMultipleChoices {
		return fmt.Errorf("%s: %s: %s", url, resp.Status, text)
	}
	return err
}
