"""TLS: which certificates a client accepts, and which one it sends."""

from __future__ import annotations

import ssl
from typing import Optional

from .errors import BadCertificate


def context(ca_file: Optional[str], certificate_files: Optional[tuple[str, str]], needed: bool) -> ssl.SSLContext:
    """The TLS settings. The client verifies certificates and names.

    If no file is given, it uses the authorities of the system.
    """
    made = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    made.minimum_version = ssl.TLSVersion.TLSv1_3
    made.set_alpn_protocols(["http/1.1"])
    try:
        if ca_file is not None:
            made.load_verify_locations(ca_file)
        elif needed:
            # Do this only if it is needed, because it takes tens of milliseconds.
            made.load_default_certs()
    except OSError as why:
        raise BadCertificate(
            f"{ca_file} cannot be used ({why.strerror or why}): it needs a PEM text that begins with BEGIN CERTIFICATE"
        ) from why
    if certificate_files:
        try:
            # With an empty password, Python does not ask for one on the terminal.
            made.load_cert_chain(*certificate_files, password="")
        except OSError as why:
            raise BadCertificate(
                f"{' and '.join(certificate_files)} cannot be used ({why.strerror or why}): "
                "give the two PEM files that were made together, the key without a password"
            ) from why
    return made


def explain(error: ssl.SSLError) -> Optional[str]:
    """What is wrong with TLS, and what to do. None if the connection has only broken."""
    reason = error.reason or ""
    if isinstance(error, ssl.SSLCertVerificationError):
        # The codes of X509_V_ERR_… for self-signed certificates and unknown authorities.
        if error.verify_code in (18, 19, 20, 21):
            return (
                "this client does not know the authority that has signed the node's certificate: "
                "give the file with it (ca_file)"
            )
        return f"the node's certificate cannot be used ({error.verify_message})"
    if reason in ("WRONG_VERSION_NUMBER", "RECORD_LAYER_FAILURE"):
        return "this port has no TLS: use http://"
    if "ALERT" in reason:
        return (
            f"the node refuses the client's certificate ({reason.lower()}): give one that is valid "
            "and that its authority has signed (certificate_files)"
        )
    return None
