#!/usr/bin/env python3
"""Checks that protoc compiles the source, the canonical text and the normalized text of each case in protoc.jsonl to the
same descriptor, apart from the order of declarations. Needs a protoc with edition 2024: $PROTOC, or the one on the path."""

import json
import os
import pathlib
import subprocess
import sys
import tempfile

HERE = pathlib.Path(__file__).resolve().parent
PROTOC = os.environ.get("PROTOC", "protoc")
UNORDERED = {"field", "extension", "nested_type", "enum_type", "oneof_decl", "dependency", "extension_range",
             "reserved_range", "reserved_name"}


def parse_text_format(lines, in_options=False):
    """Reads protoc's text format into sorted (name, value) pairs."""
    pairs = []
    for line in lines:
        line = line.strip()
        if line == "}":
            break
        if line.endswith(" {"):
            pairs.append((line[:-2], parse_text_format(lines, in_options or line == "options {")))
        else:
            pairs.append(tuple(line.split(": ", 1)))
    if in_options:
        return pairs
    # A method with empty braces has empty options.
    pairs = [pair for pair in pairs if pair != ("options", [])]
    values = lambda wanted: [value for name, value in pairs if name == wanted]
    oneofs, imports, constants = values("oneof_decl"), values("dependency"), values("value")

    def without_index(name, value):
        if name == "field":
            return [(key, oneofs[int(item)] if key == "oneof_index" else item) for key, item in value]
        return imports[int(value)] if name in ("public_dependency", "weak_dependency") else value

    def key(pair):
        name, value = pair
        if name == "value":
            # The first constant is the default, and the first with a number is its name in JSON.
            return name, "" if value is constants[0] else dict(value)["number"]
        return name, repr(value) if name in UNORDERED else ""

    return sorted(((name, without_index(name, value)) for name, value in pairs), key=key)


def compile_descriptor(text):
    with tempfile.TemporaryDirectory() as directory:
        pathlib.Path(directory, "case.proto").write_bytes(text.encode())
        command = [PROTOC, f"-I{directory}", f"-I{HERE}"]
        run = lambda *arguments, **options: subprocess.run([*command, *arguments], capture_output=True, check=True, **options)
        run("--retain_options", f"-o{directory}/set", "case.proto")
        descriptor = pathlib.Path(directory, "set").read_bytes()
        files = ["case.proto", "google/protobuf/descriptor.proto"]
        decoded = run("--decode=google.protobuf.FileDescriptorSet", *files, input=descriptor).stdout
        return parse_text_format(iter(decoded.decode(errors="replace").split("\n")[:-1]))


failures = 0
for case in map(json.loads, (HERE / "protoc.jsonl").read_text().split("\n")[:-1]):
    for form in ("schema", "text", "normalized"):
        try:
            descriptor = compile_descriptor(case[form])
        except subprocess.CalledProcessError as error:
            failures += 1
            print(f"{case['name']}: protoc rejects the {form}: {error.stderr.decode()}{case[form]}")
            break
        if form == "schema":
            expected = descriptor
        elif descriptor != expected:
            failures += 1
            print(f"{case['name']}: the {form} compiles to a different descriptor:\n{case[form]}")
sys.exit(1 if failures else 0)
