#!/usr/bin/env python3
"""Writes the definitions of the schema table, read from the source tree of a Kubernetes release.

usage: read-kubernetes.py KUBERNETES > ../CSchema/definitions.tern

KUBERNETES is an unpacked release. Three of its published parts say what a field is: the OpenAPI document (type, list
and patch rules), the .proto files (field number) and the Go types (default, enumeration, whether a zero or an empty
value is written). The resources whose definitions are wanted stand in ../CSchema/resources.tern, which is edited by
hand. Sources/API/API/Schema/SchemaText.swift describes the format of both files. Building Tern needs neither this
program nor Kubernetes.
"""
import glob
import json
import os
import re
import sys

# Definitions of kinds that are no resources of their own.
EXTRA = """io.k8s.api.autoscaling.v1.Scale io.k8s.api.policy.v1.Eviction io.k8s.api.authentication.v1.TokenRequest
io.k8s.apimachinery.pkg.apis.meta.v1.DeleteOptions io.k8s.apimachinery.pkg.apis.meta.v1.Status
io.k8s.apimachinery.pkg.apis.meta.v1.WatchEvent io.k8s.apimachinery.pkg.apis.meta.v1.APIResourceList""".split()
# Where the Go types and messages of a family of definitions are.
FOLDERS = {
    "io.k8s.api.": "staging/src/k8s.io/api/",
    "io.k8s.apimachinery.pkg.apis.": "staging/src/k8s.io/apimachinery/pkg/apis/",
    "io.k8s.apiextensions-apiserver.pkg.apis.": "staging/src/k8s.io/apiextensions-apiserver/pkg/apis/",
    "io.k8s.kube-aggregator.pkg.apis.": "staging/src/k8s.io/kube-aggregator/pkg/apis/",
}
SCALARS = {
    ("string", None): "s", ("integer", "int32"): "i", ("integer", "int64"): "l", ("integer", None): "l",
    ("boolean", None): "b", ("number", "double"): "d", ("string", "byte"): "y", ("string", "date-time"): "t",
    ("object", None): "x", (None, None): "x", ("string", "int-or-string"): "o",
}
# Definitions that are one value, and those whose content the table does not describe.
VALUES = {
    "io.k8s.apimachinery.pkg.api.resource.Quantity": "q", "io.k8s.apimachinery.pkg.util.intstr.IntOrString": "o",
    "io.k8s.apimachinery.pkg.apis.meta.v1.Time": "t", "io.k8s.apimachinery.pkg.apis.meta.v1.MicroTime": "u",
    "io.k8s.apimachinery.pkg.runtime.RawExtension": "x", "io.k8s.apimachinery.pkg.apis.meta.v1.FieldsV1": "x",
    "io.k8s.apimachinery.pkg.apis.meta.v1.Patch": "x",
    "io.k8s.apiextensions-apiserver.pkg.apis.apiextensions.v1.JSON": "x",
    **{f"io.k8s.apiextensions-apiserver.pkg.apis.apiextensions.v1.JSONSchemaPropsOr{name}":
       f"|{letter}@apiextensions.v1.JSONSchemaProps"
       for name, letter in (("Array", "a"), ("Bool", "b"), ("StringArray", "s"))},
}
GO_BUILTINS = {"string", "bool", "int", "int32", "int64", "float64", "byte", "any"}


def family(definition):
    """(prefix, folder, type): where a definition comes from."""
    for prefix, folder in FOLDERS.items():
        if definition.startswith(prefix):
            *package, name = definition[len(prefix):].split(".")
            return prefix, folder + "/".join(package), name
    return "", "", definition


def short(definition):
    return definition[len(family(definition)[0]):]


class GoPackage:
    """The structures and enumerations that the Go files of one folder declare."""

    def __init__(self, root, folder):
        self.structs, self.enums, self.constants = {}, {}, {}
        for path in sorted(glob.glob(os.path.join(root, folder, "*.go"))):
            if path.endswith("_test.go") or "generated" in path:
                continue
            with open(path, encoding="utf-8") as file:
                text = file.read()
            for comment, name in re.findall(r"((?:^//.*\n)+)type (\w+) string$", text, re.M):
                if re.search(r"^// \+enum$", comment, re.M):
                    self.enums[name] = []
            for name, body in re.findall(r"^type (\w+) struct \{\n(.*?)^\}", text, re.M | re.S):
                self.structs[name] = list(self.fields(body))
            plain = re.findall(r"^\s*(?:const )?(\w+)\s+(\w+)\s*=\s*(\"[^\"]*\")", text, re.M)
            converted = re.findall(r"^\s*(?:const )?(\w+)\s*=\s*(\w+)\((\"[^\"]*\"|\w+\.\w+)\)", text, re.M)
            for name, kind, value in plain + converted:
                self.constants[name] = value
                if kind in self.enums:
                    self.enums[kind].append(value)

    @staticmethod
    def fields(body):
        """(JSON name or "" for an embedded structure, Go type, options that omit values, default)"""
        default = ""
        for line in body.split("\n"):
            default = line.split("+default=")[1].strip() if "+default=" in line else default
            match = re.match(r"\s*(?:\w+\s+)?([\w\[\]\*\.]+)\s+`json:\"([^\"]*)\"", line)
            if match:
                name, *options = match[2].split(",")
                if name != "-":
                    yield name, match[1], set(options) & {"omitempty", "omitzero"}, default
                default = ""


class Kubernetes:
    def __init__(self, root):
        self.root, self.packages, self.messages = root, {}, {}
        with open(os.path.join(root, "api/openapi-spec/swagger.json"), encoding="utf-8") as file:
            self.definitions = json.load(file)["definitions"]

    def package(self, folder):
        if folder not in self.packages:
            self.packages[folder] = GoPackage(self.root, folder)
        return self.packages[folder]

    def go_fields(self, definition):
        """JSON name -> (Go type, options that omit values, default, values of its enumeration)"""
        _, folder, name = family(definition)
        return self.struct_fields(folder, name)

    def struct_fields(self, folder, name):
        package, found = self.package(folder), {}
        for field, kind, omits, default in package.structs.get(name, []):
            where, base = self.declared(folder, kind.lstrip("*[]"))
            if not field:
                found.update(self.struct_fields(where, base))
                continue
            constant = re.fullmatch(r"ref\((\w+)\)", default)
            default = package.constants.get(constant[1], "") if constant else default
            values = [self.value(where, value) for value in self.package(where).enums.get(base, [])]
            found[field] = (kind, omits, default, values)
        return found

    def value(self, folder, constant):
        """The text of `"IPv4"`, or of another package's constant such as `v1.IPv4Protocol`."""
        if not constant.startswith('"'):
            where, name = self.declared(folder, constant)
            constant = self.package(where).constants[name]
        return constant.strip('"')

    @staticmethod
    def declared(folder, kind):
        """The folder and the name of a type as Go code names it."""
        package, _, name = kind.rpartition(".")
        imported = {"metav1": FOLDERS["io.k8s.apimachinery.pkg.apis."] + "meta/v1"}
        imported.update(dict.fromkeys(("v1", "corev1", "apiv1"), FOLDERS["io.k8s.api."] + "core/v1"))
        return imported.get(package, folder), name

    def message(self, folder, name):
        """Field name -> (number, type) of a protobuf message."""
        if folder not in self.messages:
            found, path = {}, os.path.join(self.root, folder, "generated.proto")
            text = open(path, encoding="utf-8").read() if os.path.exists(path) else ""
            for message, body in re.findall(r"^message (\w+) \{\n(.*?)^\}", text, re.M | re.S):
                rows = re.findall(r"^\s*(?:optional |repeated )?([\w\.<>, ]+?) (\w+) = (\d+);", body, re.M)
                found[message] = {field: (number, kind) for kind, field, number in rows}
            self.messages[folder] = found
        return self.messages[folder].get(name, {})

    def numbers(self, definition, names):
        """JSON name -> "2.5": the fields of an embedded message stand beside the others in JSON."""
        _, folder, name = family(definition)
        return self.message_numbers(folder, name, names)

    def message_numbers(self, folder, name, names):
        lower, found = {re.sub("[$-]", "", name).lower(): name for name in names}, {}
        for field, (number, kind) in self.message(folder, name).items():
            if field.lower() in lower:
                found[lower[field.lower()]] = number
                continue
            *package, inner = kind.lstrip(".").split(".")
            where = folder
            if package:
                where = family("io.k8s." + ".".join(package).removeprefix("k8s.io.") + ".X")[1]
            for key, path in self.message_numbers(where, inner, names).items():
                found.setdefault(key, f"{number}.{path}")
        return found


def type_code(schema):
    if "$ref" in schema:
        name = schema["$ref"].removeprefix("#/definitions/")
        return VALUES.get(name) or "@" + short(name)
    if schema.get("type") == "array":
        return "[" + type_code(schema["items"])
    if "additionalProperties" in schema:
        return "{" + type_code(schema["additionalProperties"])
    return SCALARS[schema.get("type"), schema.get("format")]


def references(schema):
    while "items" in schema or "additionalProperties" in schema:
        schema = schema.get("items") or schema["additionalProperties"]
    name = schema.get("$ref", "").removeprefix("#/definitions/")
    return name if name and name not in VALUES else None


def list_rule(schema):
    kind = schema.get("x-kubernetes-list-type")
    if kind == "map":
        return "L" + ",".join(schema["x-kubernetes-list-map-keys"])
    if kind:
        return "L" + kind[0]
    return "A" if schema.get("x-kubernetes-map-type") == "atomic" else ""


def go_name(kind, folder):
    """What Go calls a string type in a message: `v1.Protocol`."""
    base = kind.lstrip("*[]")
    if base in GO_BUILTINS or "map" in kind:
        return ""
    package, _, name = base.rpartition(".")
    # Go's messages name the package, not the name under which a file imports it.
    package = "v1" if package in ("metav1", "corev1", "apiv1") else package or folder.split("/")[-1]
    return f"{package}.{name}"


def emptiness(code, go_type, omits, is_required):
    """z: a zero is the same as absent; e: an empty string says something; w, wn: written as zero, null if absent."""
    if go_type.startswith("*"):
        return "wn" if not omits and not is_required else "e" if code == "s" else ""
    if not omits or code[0] in "@|qotux" and "omitzero" not in omits:
        return "w"
    return "z" if code in "ilbd" else ""


def field_row(name, schema, number, go, folder, is_required):
    go_type, omits, default, values = go or ("", {"omitzero"}, "", [])
    code = type_code(schema)
    strategies = schema.get("x-kubernetes-patch-strategy", "").split(",")
    attributes = [
        "r" if is_required else "", list_rule(schema),
        "M" + schema.get("x-kubernetes-patch-merge-key", "") if "merge" in strategies else "",
        "K" if "retainKeys" in strategies else "",
        "R" if "replace" in strategies else "",
        "D" + default if default not in ("", '""', "0", "false") else "",
        "E" + "|".join(sorted(set(values))) if values else "",
        emptiness(code, go_type, omits, is_required),
        "g" + go_name(go_type, folder) if code.lstrip("[{") == "s" and go_name(go_type, folder) else "",
    ]
    return "\t".join(["F", name, code, number, *filter(None, attributes)])


def wanted(tree, resources):
    roots = set(EXTRA)
    with open(resources, encoding="utf-8") as file:
        for line in file:
            if line.startswith("R\t"):
                name = line.rstrip("\n").split("\t")[10]
                roots |= {full for full in tree.definitions if short(full) in (name, name + "List")}
    seen, todo = set(), list(roots)
    while todo:
        name = todo.pop()
        if name not in seen:
            seen.add(name)
            inner = [references(field) for field in tree.definitions[name].get("properties", {}).values()]
            todo += [other for other in inner if other]
    return sorted(seen)


def kinds(schema):
    """`policy/v1/Eviction`; none for what is a kind of every group."""
    names = schema.get("x-kubernetes-group-version-kind", [])
    if len(names) != 1:
        return ""
    return "/".join(filter(None, (names[0]["group"], names[0]["version"], names[0]["kind"])))


def main(root):
    tree = Kubernetes(root)
    resources = os.path.join(os.path.dirname(os.path.abspath(__file__)), "../CSchema/resources.tern")
    for definition in wanted(tree, resources):
        schema, folder = tree.definitions[definition], family(definition)[1]
        fields, go = schema.get("properties", {}), tree.go_fields(definition)
        numbers = tree.numbers(definition, list(fields))
        print("\t".join(["T", short(definition), kinds(schema)]))
        for name, field in sorted(fields.items()):
            is_required = name in schema.get("required", [])
            print(field_row(name, field, numbers.get(name, ""), go.get(name), folder, is_required))


if __name__ == "__main__":
    if len(sys.argv) != 2:
        raise SystemExit(__doc__)
    main(sys.argv[1])
