package shop

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"time"
)

const (
	// maxBody bounds a request in bytes.
	maxBody = 1 << 20
	// patience bounds the work for a request: a database that does not answer would gather them without end.
	patience = 10 * time.Second
)

// Handler serves the orders over HTTP:
//
//	POST /orders                   places one: 201 {"orderNo"}; 200 when the Idempotency-Key had placed it before
//	GET  /orders/{orderNo}         shows it
//	POST /orders/{orderNo}/cancel  cancels it: 200; 409 when its payment has failed
//
// Errors are {"error"}: 400 for a request that is wrong, 404, 422 for a key that was used for another request, and
// 503 when the outcome is not known: repeat it with the same key.
func (s *Shop) Handler() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("POST /orders", s.servePlace)
	mux.HandleFunc("GET /orders/{orderNo}", s.serveOrder)
	mux.HandleFunc("POST /orders/{orderNo}/cancel", s.serveCancel)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), patience)
		defer cancel()
		mux.ServeHTTP(w, r.WithContext(ctx))
	})
}

func (s *Shop) servePlace(w http.ResponseWriter, r *http.Request) {
	var request Request
	if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxBody)).Decode(&request); err != nil {
		s.refuse(w, &RequestError{"read request: " + err.Error()})
		return
	}
	no, replayed, err := s.Place(r.Context(), r.Header.Get("Idempotency-Key"), request)
	if err != nil {
		s.refuse(w, err)
		return
	}
	code := http.StatusCreated
	if replayed {
		code = http.StatusOK
	}
	Reply(w, code, map[string]string{"orderNo": no})
}

func (s *Shop) serveOrder(w http.ResponseWriter, r *http.Request) {
	order, err := s.Order(r.Context(), r.PathValue("orderNo"))
	if err != nil {
		s.refuse(w, err)
		return
	}
	Reply(w, http.StatusOK, order)
}

func (s *Shop) serveCancel(w http.ResponseWriter, r *http.Request) {
	no := r.PathValue("orderNo")
	if err := s.Cancel(r.Context(), no); err != nil {
		s.refuse(w, err)
		return
	}
	Reply(w, http.StatusOK, map[string]string{"orderNo": no, "status": Cancelled})
}

// refuse answers with the error. What the database says is for the log, not for buyers.
func (s *Shop) refuse(w http.ResponseWriter, err error) {
	code, text := http.StatusServiceUnavailable,
		"the outcome of the request is unknown; retry with the same Idempotency-Key to avoid a duplicate order"
	var wrong *RequestError
	switch {
	case errors.As(err, &wrong):
		code, text = http.StatusBadRequest, wrong.Problem
	case errors.Is(err, ErrNotFound):
		code, text = http.StatusNotFound, ErrNotFound.Error()
	case errors.Is(err, ErrKeyReused):
		code, text = http.StatusUnprocessableEntity, ErrKeyReused.Error()
	case errors.Is(err, ErrTooLate):
		code, text = http.StatusConflict, ErrTooLate.Error()
	default:
		s.log.Error("request failed", "error", err.Error())
	}
	Reply(w, code, map[string]string{"error": text})
}

// Reply writes a value as JSON.
func Reply(w http.ResponseWriter, code int, value any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(code)
	_ = json.NewEncoder(w).Encode(value) // who asked is gone
}
