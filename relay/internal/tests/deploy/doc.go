// Package deploy checks the alert rules, the dashboard and the Helm chart in deploy/.
package deploy
