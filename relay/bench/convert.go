package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"time"
)

const noteAvro = `{"type": "record", "name": "Note", "fields": [{"name": "note", "type": "string"}]}`

// convertCost compares drains in each record format with a drain of raw payloads.
func convertCost(ctx context.Context, s settings) error {
	if s.rounds < 1 || scheme(s.database) != "postgres" {
		return errors.New("needs PostgreSQL, and -rounds of at least 1")
	}
	binary, err := buildProgram(ctx)
	if err != nil {
		return err
	}
	format := func(name string, more ...string) *variant {
		return &variant{name: name, binary: binary, textPayload: true, env: append(more, "POSTRIDER_RECORD_VALUE_FORMAT="+name)}
	}
	const expand = "POSTRIDER_RECORD_VALUE_PAYLOAD=expand"
	variants := []*variant{format("raw"), format("json", expand), format("json-with-schema", expand, "POSTRIDER_RECORD_KEY_FORMAT=json-with-schema")}
	if s.registry != "" {
		at, subject := "POSTRIDER_SCHEMA_REGISTRY_URL="+s.registry, "POSTRIDER_RECORD_VALUE_SUBJECT=bench-"
		variants = append(variants, format("connect-avro", expand, at, subject+"derived"), format("avro", at, subject+"avro"), format("json-schema", at, subject+"json"))
		jsonSchema := `{"$schema": "http://json-schema.org/draft-07/schema#", ` + noteSchema[1:]
		if err := errors.Join(register(ctx, s.registry, "bench-avro", "AVRO", noteAvro), register(ctx, s.registry, "bench-json", "JSON", jsonSchema)); err != nil {
			return err
		}
	}
	if err := drainInTurn(ctx, s, variants); err != nil {
		return err
	}
	for _, v := range variants[1:] {
		v.printRatio(variants[0])
	}
	return nil
}

func register(ctx context.Context, registry, subject, kind, schema string) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	body, _ := json.Marshal(map[string]string{"schemaType": kind, "schema": schema}) // strings always encode
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, registry+"/subjects/"+subject+"/versions", bytes.NewReader(body))
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", "application/vnd.schemaregistry.v1+json")
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	if resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("register %s: %s", subject, resp.Status)
	}
	return errors.Join(err, resp.Body.Close())
}
