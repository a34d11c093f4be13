"""A client of the Kubernetes API with the kubeconfig of a control plane."""

import base64
import json
import ssl
import tempfile
import urllib.error
import urllib.request


class Refused(Exception):
    """The API answered with an error."""


class Api:
    def __init__(self, address, kubeconfig):
        ca, user = kubeconfig["clusters"][0]["cluster"]["certificate-authority-data"], kubeconfig["users"][0]["user"]
        tls = ssl.create_default_context(cadata=base64.b64decode(ca).decode())
        with tempfile.NamedTemporaryFile() as pem:
            pem.write(base64.b64decode(user["client-certificate-data"]) + base64.b64decode(user["client-key-data"]))
            pem.flush()
            tls.load_cert_chain(pem.name)
        self.base = f"https://{address}:6443"
        self.opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=tls))

    def call(self, method, path, body=None):
        """The answer, or None when the object does not exist."""
        kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
        data = None if body is None else json.dumps(body).encode()
        request = urllib.request.Request(self.base + path, data, {"Content-Type": kind}, method=method)
        try:
            with self.opener.open(request, timeout=60) as answer:
                return json.load(answer)
        except urllib.error.HTTPError as error:
            if error.code == 404:
                return None
            raise Refused(f"{method} {path}: {error.read().decode()}") from None

    def get(self, path):
        return self.call("GET", path)

    def items(self, path):
        return self.get(path)["items"]


def path_of(resource, item, group="api/v1"):
    return f"/{group}/namespaces/{item['metadata']['namespace']}/{resource}/{item['metadata']['name']}"


def name_of(item):
    return f"{item['metadata']['namespace']}/{item['metadata']['name']}"


def selects(labels, pod):
    return labels.items() <= pod["metadata"].get("labels", {}).items()
