package main

import (
	"fmt"
	"io"

	"github.com/triflow/triflow/services/ingestion"
)

// attestationKeyCmd prints the public key that peers use to verify an instance's receipts.
type attestationKeyCmd struct {
	File string `arg:"" type:"path" help:"Private key file of the instance. It is created if it does not exist."`
}

// Run prints the public key.
func (c attestationKeyCmd) Run(out io.Writer) error {
	public, err := ingestion.AttestationPublicKey(c.File)
	if err != nil {
		return fmt.Errorf("attestation key: %w", err)
	}

	_, err = fmt.Fprintln(out, public)
	return err
}
