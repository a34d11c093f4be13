"""database.py FILE DAYS: writes a database for grype (schema 6), built DAYS ago, with invented vulnerabilities.

It has only the columns with data: `grype db import` adds the other tables and the indexes.
"""
import datetime
import json
import sqlite3
import sys
import tarfile
import tempfile

# The id, its CVE, the severity, the kind and name of the package, and the version that fixes it.
VULNERABILITIES = [
    ("CVE-2099-0001", "CVE-2099-0001", "critical", "deb", "libdemo", "1.2-1"),
    ("CVE-2099-0002", "CVE-2099-0002", "low", "deb", "libdemo", None),
    ("CVE-2099-0003", "CVE-2099-0003", "critical", "deb", "libdemo", "0.9-1"),
    ("CVE-2099-0004", "CVE-2099-0004", "high", "deb", "libdemo", None),
    ("GHSA-test-0000-0005", "CVE-2099-0005", "high", "go-module", "example.com/demo", "1.5.0"),
]
built = datetime.datetime.now(datetime.timezone.utc) - datetime.timedelta(days=int(sys.argv[2]))
with tempfile.NamedTemporaryFile() as file:
    db = sqlite3.connect(file.name)

    def insert(table, **row):
        columns = ", ".join(f"`{name}` {'integer' if isinstance(value, int) else 'text'}" for name, value in row.items())
        columns = columns.replace("timestamp` text", "timestamp` datetime")
        columns += ", PRIMARY KEY (`id`)" if "id" in row else ""
        db.execute(f"CREATE TABLE IF NOT EXISTS `{table}` ({columns})")
        db.execute(f"INSERT INTO {table} VALUES ({', '.join('?' * len(row))})", list(row.values()))

    insert("db_metadata", build_timestamp=built.strftime("%Y-%m-%d %H:%M:%S+00:00"), model=6, revision=1, addition=4)
    insert("operating_systems", id=1, name="debian", release_id="debian", major_version="12", minor_version="", label_version="", channel="")
    for provider in ("debian", "github"):
        insert("providers", id=provider)
    for n, (name, cve, severity, kind, package, fix) in enumerate(VULNERABILITIES, 1):
        about = {"id": name, "aliases": [cve], "severities": [{"scheme": "CHMLN", "value": severity, "rank": 1}]}
        affected = {"version": {"type": "dpkg" if kind == "deb" else "go", "constraint": f"< {fix}" if fix else ""},
                    "fix": {"version": fix, "state": "fixed"} if fix else {"state": "not-fixed"}}
        insert("blobs", id=2 * n, value=json.dumps(about))
        insert("blobs", id=2 * n + 1, value=json.dumps({"cves": [cve], "ranges": [affected]}))
        insert("vulnerability_handles", id=n, name=name, status="active", provider_id="debian" if kind == "deb" else "github", blob_id=2 * n)
        insert("affected_package_handles", id=n, vulnerability_id=n, operating_system_id=1 if kind == "deb" else None,
               package_id=1 if kind == "deb" else 2, blob_id=2 * n + 1)
    insert("packages", id=1, ecosystem="deb", name="libdemo")
    insert("packages", id=2, ecosystem="go-module", name="example.com/demo")
    db.commit()
    with tarfile.open(sys.argv[1], "w:gz") as archive:
        archive.add(file.name, "vulnerability.db")
