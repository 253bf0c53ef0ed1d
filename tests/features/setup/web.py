"""Requests to the HTTP services of a generated node."""

import re
import ssl
from contextlib import closing
from http.client import HTTPConnection, HTTPSConnection
from urllib.parse import urlencode


def request(port, path, headers, form=None, ca=None, method="GET", body=None):
    if ca is None:
        connection = HTTPConnection("127.0.0.1", port)
    else:
        connection = HTTPSConnection("127.0.0.1", port, context=ssl.create_default_context(cadata=ca))
    with closing(connection):
        connection.request("POST" if form else method, path, urlencode(form) if form else body, headers)
        response = connection.getresponse()
        response.text = response.read().decode()
        return response


def log_in_at_console(console, user, password):
    """Returns the headers of the session."""
    page = request(console, "/login", {})
    form = {"token": re.search(r'name="token" value="(\S+)"', page.text)[1], "user": user, "password": password}
    headers = {
        "cookie": page.headers["set-cookie"].partition(";")[0],
        "origin": f"http://127.0.0.1:{console}",
        "content-type": "application/x-www-form-urlencoded",
    }
    return {"cookie": request(console, "/login", headers, form).headers["set-cookie"].partition(";")[0]}
