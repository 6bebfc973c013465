#!/bin/sh
# What a user of the example operator does: defines Widgets, creates two, and waits until they are ready.
set -eu

kubectl create --validate=false -f - >/dev/null <<'YAML'
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: widgets.example.com}
spec:
  group: example.com
  scope: Namespaced
  names: {plural: widgets, kind: Widget}
  versions:
  - name: v1
    served: true
    storage: true
    subresources: {status: {}}
    schema:
      openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}
YAML
kubectl wait --for=condition=Established crd/widgets.example.com >/dev/null

kubectl create --validate=false -f - >/dev/null <<'YAML'
apiVersion: v1
kind: List
items:
- {apiVersion: example.com/v1, kind: Widget, metadata: {name: left}, spec: {colour: red}}
- {apiVersion: example.com/v1, kind: Widget, metadata: {name: right}, spec: {colour: green}}
YAML
kubectl wait --for=condition=Ready widget/left widget/right --timeout=3m >/dev/null
