#!/usr/bin/env python3
"""sbom.py <directory> <target>: writes sbom.cdx.json (CycloneDX 1.5) and THIRD-PARTY.txt into the directory.

Both list the binary's components for that Rust target, without test and build dependencies. They are derived only from
`cargo metadata` and Cargo.lock, so the same lock file gives the same output. Needs only Python and cargo.
"""

import datetime
import json
import os
import pathlib
import subprocess
import sys
import tomllib
import uuid

LICENCE_NAMES = ("license", "licence", "copying", "unlicense", "notice")


def metadata(target):
    command = ["cargo", "metadata", "--locked", "--format-version", "1", "--filter-platform", target]
    command += ["--features", "portable"]
    return json.loads(subprocess.run(command, check=True, capture_output=True, text=True).stdout)


def linked(meta):
    """Packages that end up in the binary: reached by normal dependencies from the root, with their edges."""
    nodes = {node["id"]: node for node in meta["resolve"]["nodes"]}
    edges, todo = {}, [meta["resolve"]["root"]]
    while todo:
        package = todo.pop()
        if package in edges:
            continue
        # openssl-src is a dependency of a build script, but the OpenSSL that it compiles is linked into the binary.
        normal = lambda dep: dep["name"] == "openssl_src" or any(kind["kind"] is None for kind in dep["dep_kinds"])
        deps = [] if "#openssl-src@" in package else nodes[package]["deps"]
        edges[package] = sorted(dep["pkg"] for dep in deps if normal(dep))
        todo += edges[package]
    # The crates of the workspace are parts of Oxkeeper, and not components that a registry has.
    own = set(meta["workspace_members"]) & set(edges)
    direct = {dep for package in own for dep in edges.pop(package)} - own
    return edges | {meta["resolve"]["root"]: sorted(direct)}


def checksums():
    packages = tomllib.loads(pathlib.Path("Cargo.lock").read_text())["package"]
    return {(package["name"], package["version"]): package.get("checksum") for package in packages}


def purl(package):
    return f"pkg:cargo/{package['name']}@{package['version']}"


def component(package, sums):
    entry = {
        "type": "library",
        "bom-ref": purl(package),
        "name": package["name"],
        "version": package["version"],
        "purl": purl(package),
        "licenses": [{"expression": (package["license"] or "NOASSERTION").replace("/", " OR ")}],
    }
    if package["name"] == "openssl-src":
        # The crate's version ends with OpenSSL's own, which is what scanners for advisories look for.
        entry["cpe"] = f"cpe:2.3:a:openssl:openssl:{package['version'].partition('+')[2]}:*:*:*:*:*:*:*"
    if package["name"] == "tikv-jemalloc-sys":
        # The crate declares only the licence of its bindings.
        entry["licenses"] = [{"expression": "(MIT OR Apache-2.0) AND BSD-2-Clause"}]
    checksum = sums.get((package["name"], package["version"]))
    if checksum:
        entry["hashes"] = [{"alg": "SHA-256", "content": checksum}]
    if package.get("repository"):
        entry["externalReferences"] = [{"type": "vcs", "url": package["repository"]}]
    return entry


def sbom(meta, edges, packages):
    sums = checksums()
    root = packages[meta["resolve"]["root"]]
    others = [packages[id] for id in edges if id != meta["resolve"]["root"]]
    components = sorted((component(p, sums) for p in others), key=lambda c: c["bom-ref"])
    main = component(root, sums) | {"type": "application"}
    dependencies = [
        {"ref": purl(packages[id]), "dependsOn": sorted(purl(packages[d]) for d in deps)} for id, deps in edges.items()
    ]
    content = json.dumps(components, sort_keys=True)
    when = datetime.datetime.fromtimestamp(int(os.environ.get("SOURCE_DATE_EPOCH", "0")), datetime.timezone.utc)
    return {
        "bomFormat": "CycloneDX",
        "specVersion": "1.5",
        "serialNumber": f"urn:uuid:{uuid.uuid5(uuid.NAMESPACE_URL, purl(root) + content)}",
        "version": 1,
        "metadata": {"timestamp": when.strftime("%Y-%m-%dT%H:%M:%SZ"), "component": main},
        "components": components,
        "dependencies": sorted(dependencies, key=lambda d: d["ref"]),
    }


def licences(meta, edges, packages):
    """Lists each package's name, version and licence, then each licence text once with the packages that use it."""
    texts, lines = {}, []
    for id in sorted(edges, key=lambda id: (packages[id]["name"], packages[id]["version"])):
        package = packages[id]
        if id == meta["resolve"]["root"]:
            continue
        name = f"{package['name']} {package['version']}"
        lines.append(f"{name}: {package['license'] or 'see its text'}")
        folder = pathlib.Path(package["manifest_path"]).parent
        for path in [*sorted(folder.iterdir()), folder / "openssl/LICENSE.txt", folder / "jemalloc/COPYING"]:
            if path.is_file() and path.name.lower().startswith(LICENCE_NAMES):
                texts.setdefault(path.read_text(errors="replace").strip(), []).append(f"{name}, {path.name}")
    out = ["Oxkeeper contains these libraries under these licences.", "", *lines]
    for text, carriers in sorted(texts.items(), key=lambda item: item[1]):
        out += ["", "=" * 100, *carriers, "-" * 100, text]
    return "\n".join(out) + "\n"


def main():
    directory = pathlib.Path(sys.argv[1])
    meta = metadata(sys.argv[2])
    packages = {package["id"]: package for package in meta["packages"]}
    edges = linked(meta)
    text = json.dumps(sbom(meta, edges, packages), indent=1, ensure_ascii=False) + "\n"
    (directory / "sbom.cdx.json").write_text(text)
    (directory / "THIRD-PARTY.txt").write_text(licences(meta, edges, packages))


if __name__ == "__main__":
    main()
