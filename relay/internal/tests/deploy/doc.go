// Package deploy checks the alert rules and the dashboard in deploy/.
package deploy
