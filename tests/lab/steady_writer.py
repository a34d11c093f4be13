"""steady_writer.py KUBECONFIG.json NAME: adds a key to the ConfigMap NAME four times a second, until its input ends.

Prints the longest time without an acknowledged write in milliseconds, and fails when such a write is missing at the end.
"""

import base64
import http.client
import json
import pathlib
import select
import ssl
import sys
import tempfile
import time

config, name = json.loads(pathlib.Path(sys.argv[1]).read_text()), sys.argv[2]
cluster, user = config["clusters"][0]["cluster"], config["users"][0]["user"]
tls = ssl.create_default_context(cadata=base64.b64decode(cluster["certificate-authority-data"]).decode())
with tempfile.NamedTemporaryFile(buffering=0) as identity:
    identity.write(base64.b64decode(user["client-certificate-data"]) + base64.b64decode(user["client-key-data"]))
    tls.load_cert_chain(identity.name)


def write(key):
    """Returns all data of the ConfigMap, or None when the API did not acknowledge the write."""
    body = json.dumps({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}, "data": {key: ""}})
    kind = "merge-patch+json" if acknowledged else "apply-patch+yaml"
    path = f"/api/v1/namespaces/default/configmaps/{name}?fieldManager=writer"
    connection = http.client.HTTPSConnection(cluster["server"].removeprefix("https://"), context=tls, timeout=1.5)
    try:
        connection.request("PATCH", path, body, {"Content-Type": f"application/{kind}"})
        return json.load(connection.getresponse()).get("data")
    except (OSError, ValueError, http.client.HTTPException):
        return None
    finally:
        connection.close()


acknowledged, longest, last = set(), 0, time.monotonic()
while True:
    time.sleep(0.25)
    is_last = select.select([sys.stdin], [], [], 0)[0]
    key = str(len(acknowledged))
    data = write(key)
    pause = time.monotonic() - last
    assert pause < 120, "the API stays away"
    if data is None:
        continue

    acknowledged.add(key)
    assert acknowledged <= data.keys(), f"lost: {acknowledged - data.keys()}"
    if pause > 2:
        print(f"   {time.strftime('%T')}: a pause of {pause:.1f} s", file=sys.stderr)
    longest, last = max(longest, pause), time.monotonic()
    if is_last:
        break
print(round(longest * 1000))
