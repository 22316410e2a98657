apiVersion: v2
name: postrider
description: Delivers the messages that your service records in its own PostgreSQL transactions
type: application
version: 0.12.0
appVersion: 0.12.0
# The image has no shell, so the pause before a stop needs the action `sleep`.
kubeVersion: ">=1.30.0-0"
