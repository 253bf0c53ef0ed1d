"""Chooses the source of credentials for a cloud store.

The obstore library has its own order of precedence for credentials in environment variables. If it finds no complete
credentials, it silently asks the cloud's instance metadata service. So this module chooses the source, and checks that
the source has all the variables it needs. While a store is being opened, the environment variables of all other sources
are hidden. With a custom endpoint, missing credentials are reported immediately, instead of after a timeout of the
metadata service.
"""

from __future__ import annotations

import configparser
import os
import threading
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from functools import partial
from typing import Final, NamedTuple
from urllib.parse import urlsplit

from storage.remote.errors import StoreAccessError
from storage.remote.location import StoreLocation

_CLOUD_DOMAINS: Final = (
    ".amazonaws.com",
    ".amazonaws.com.cn",
    ".api.aws",
    ".googleapis.com",
    ".core.windows.net",
    ".core.chinacloudapi.cn",
    ".core.usgovcloudapi.net",
)
_ENDPOINT_VARIABLES: Final = {
    "s3": ("AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL", "AWS_ENDPOINT"),
    "gs": ("GOOGLE_BASE_URL",),
    "az": ("AZURE_STORAGE_ENDPOINT", "AZURE_ENDPOINT"),
}
_AZURE_IDS: Final = (
    ("AZURE_CLIENT_ID", "AZURE_STORAGE_CLIENT_ID"),
    ("AZURE_TENANT_ID", "AZURE_STORAGE_TENANT_ID", "AZURE_AUTHORITY_ID", "AZURE_STORAGE_AUTHORITY_ID"),
)
_Variables = Mapping[str, tuple[tuple[str, ...], ...]]
"""Describes the credential sources in the environment, in order of precedence.

Each key is the name of the environment variable that selects a source. The key maps to the other variables that this
source needs. A variable can have several names, so each is given as a tuple such as
`("AZURE_CLIENT_ID", "AZURE_STORAGE_CLIENT_ID")`.
"""
_CREDENTIAL_VARIABLES: Final[Mapping[str, _Variables]] = {
    "s3": {"AWS_ACCESS_KEY_ID": (("AWS_SECRET_ACCESS_KEY",),), "AWS_WEB_IDENTITY_TOKEN_FILE": (("AWS_ROLE_ARN",),)},
    "gs": {
        "GOOGLE_SERVICE_ACCOUNT": (),
        "GOOGLE_SERVICE_ACCOUNT_PATH": (),
        "GOOGLE_SERVICE_ACCOUNT_KEY": (),
        "GOOGLE_APPLICATION_CREDENTIALS": (),
        "GOOGLE_BEARER_TOKEN": (),
    },
    "az": {
        "AZURE_STORAGE_ACCOUNT_KEY": (),
        "AZURE_STORAGE_ACCESS_KEY": (),
        "AZURE_STORAGE_MASTER_KEY": (),
        "AZURE_STORAGE_SAS_KEY": (),
        "AZURE_STORAGE_SAS_TOKEN": (),
        "AZURE_STORAGE_TOKEN": (),
        "AZURE_FEDERATED_TOKEN_FILE": _AZURE_IDS,
        "AZURE_CLIENT_SECRET": _AZURE_IDS,
        "AZURE_STORAGE_CLIENT_SECRET": _AZURE_IDS,
    },
}
_CONTAINER_VARIABLES: Final[_Variables] = {
    "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI": (),
    "AWS_CONTAINER_CREDENTIALS_FULL_URI": (("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE",),),
}
_GOOGLE_FILE_VARIABLES: Final = (
    "GOOGLE_SERVICE_ACCOUNT",
    "GOOGLE_SERVICE_ACCOUNT_PATH",
    "GOOGLE_APPLICATION_CREDENTIALS",
)
_ENVIRONMENT_LOCK: Final = threading.Lock()
_ADVICE: Final = {
    "s3": "set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY",
    "gs": "set GOOGLE_APPLICATION_CREDENTIALS",
    "az": "set AZURE_STORAGE_ACCOUNT_KEY",
}


class AwsKeys(NamedTuple):
    access_key_id: str
    secret_access_key: str
    token: str | None


class CredentialSource(NamedTuple):
    name: str
    """The source's name, as it appears in error messages after "the credentials from"."""
    load_aws_keys: Callable[[], AwsKeys] | None = None
    """A function that returns the current AWS keys, or raises StoreAccessError.

    None if obstore finds the credentials itself.
    """
    google_file: str | None = None


@contextmanager
def only_variables_of(source: CredentialSource, scheme: str) -> Iterator[None]:
    """Temporarily hides the environment variables of all credential sources except `source`. obstore reads the
    environment only while it opens a store.
    """
    names = {*_CREDENTIAL_VARIABLES[scheme], *_CONTAINER_VARIABLES} - {source.name}
    if source.name != "AWS_ACCESS_KEY_ID":
        names.add("AWS_SECRET_ACCESS_KEY")
    with _ENVIRONMENT_LOCK:
        # Not through os.environ, so that other threads still choose by all variables.
        hidden = {name: os.environ[name] for name in names if name in os.environ}
        for name in hidden:
            os.unsetenv(name)
        try:
            yield
        finally:
            for name, value in hidden.items():
                os.putenv(name, value)


def endpoint_of(location: StoreLocation, environ: Mapping[str, str]) -> str | None:
    return location.endpoint or next(filter(None, map(environ.get, _ENDPOINT_VARIABLES[location.scheme])), None)


def choose_source(location: StoreLocation, environ: Mapping[str, str]) -> CredentialSource:
    """Returns the first configured source of credentials for a store. Raises StoreAccessError if none can work."""
    source = _aws_source(location, environ) if location.scheme == "s3" else _other_source(location, environ)
    if source is not None:
        return source
    endpoint = endpoint_of(location, environ)
    if (
        endpoint is None
        or location.instance_credentials
        or (urlsplit(endpoint).hostname or "").endswith(_CLOUD_DOMAINS)
    ):
        return CredentialSource("the instance's metadata service")
    raise StoreAccessError(f"{location}: there are no credentials for {endpoint}; {_ADVICE[location.scheme]}")


def _aws_source(location: StoreLocation, environ: Mapping[str, str]) -> CredentialSource | None:
    if location.access_key_id is not None and location.secret_key is not None:
        keys = AwsKeys(location.access_key_id, location.secret_key, location.token)
        return CredentialSource("the node's settings", lambda: keys)
    profile = location.profile or environ.get("AWS_PROFILE")
    if location.credentials_file is not None:
        return _file_source(location.credentials_file, profile)
    shared = environ.get("AWS_SHARED_CREDENTIALS_FILE") or os.path.join(_home(environ), ".aws", "credentials")
    if location.profile is not None:
        return _file_source(shared, profile)
    if (source := _variable_source(location, _CREDENTIAL_VARIABLES["s3"], environ)) is not None:
        return source
    if profile or _has_default_profile(shared):
        return _file_source(shared, profile)
    return _variable_source(location, _CONTAINER_VARIABLES, environ)


def _other_source(location: StoreLocation, environ: Mapping[str, str]) -> CredentialSource | None:
    if location.secret_key is not None or location.token is not None:
        return CredentialSource("the node's settings")
    if location.credentials_file is not None:
        return CredentialSource(location.credentials_file, google_file=location.credentials_file)
    source = _variable_source(location, _CREDENTIAL_VARIABLES[location.scheme], environ)
    gcloud = os.path.join(_home(environ), ".config", "gcloud", "application_default_credentials.json")
    if source is None and location.scheme == "gs" and os.path.exists(gcloud):
        return CredentialSource(gcloud, google_file=gcloud)
    return source


def _home(environ: Mapping[str, str]) -> str:
    return environ.get("HOME") or os.path.expanduser("~")


def _variable_source(
    location: StoreLocation, variables: _Variables, environ: Mapping[str, str]
) -> CredentialSource | None:
    name = next((each for each in variables if environ.get(each)), None)
    if name is None:
        return None
    for spellings in variables[name]:
        if not any(map(environ.get, spellings)):
            raise StoreAccessError(f"{location}: {name} is set, but {spellings[0]} is not")
    return CredentialSource(name, google_file=environ[name] if name in _GOOGLE_FILE_VARIABLES else None)


def _file_source(path: str, profile: str | None) -> CredentialSource:
    name = path if profile is None else f"profile {profile} of {path}"
    return CredentialSource(name, partial(read_aws_keys, path, profile or "default"))


def _has_default_profile(path: str) -> bool:
    try:
        read_aws_keys(path, "default")
    except StoreAccessError:
        return False
    return True


def read_aws_keys(path: str, profile: str) -> AwsKeys:
    """Reads AWS keys from the file at `path`. The file is either an AWS credentials file with a section for `profile`,
    or a properties file with Aiven's `rsm.config.storage.aws.*` settings.
    """
    parser = configparser.ConfigParser(interpolation=None, strict=False, comment_prefixes=("#", ";", "!"))
    try:
        with open(path, encoding="utf-8") as file:
            parser.read_string("[properties]\n" + file.read())
    except OSError as error:
        raise StoreAccessError(f"cannot read the credentials in {path}: {error.strerror}") from None
    except configparser.Error, UnicodeError:
        # The parser's message would quote a line of the file.
        raise StoreAccessError(f"the credentials file {path} has a line that is not KEY=VALUE") from None
    section = parser[profile] if parser.has_section(profile) else parser["properties"]
    values = {key.removeprefix("rsm.config.storage.").replace(".", "_"): value for key, value in section.items()}
    if not values.get("aws_access_key_id") or not values.get("aws_secret_access_key"):
        raise StoreAccessError(f"{path} has no access key id and secret access key for the profile {profile}")
    token = values.get("aws_session_token")
    # Java escapes the padding of base64 when it writes properties.
    secret, token = values["aws_secret_access_key"].replace("\\", ""), token and token.replace("\\", "")
    return AwsKeys(values["aws_access_key_id"], secret, token or None)
