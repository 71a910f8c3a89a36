"""Runs aiosmtpd on loopback and prints each received mail as one line of JSON, as Python's mail parser reads it.

Usage: smtp-server.py starttls|implicit|none PEM-FILE. The first line of the output is the port. The local part of a
recipient selects a fault: `unknown` is rejected, `busy` is deferred, and `spam` makes the server reject the content.
"""
import asyncio, base64, email, email.policy, json, ssl, sys
from aiosmtpd.smtp import SMTP, AuthResult

mode, pem = sys.argv[1:]
tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
tls.load_cert_chain(pem)


class Handler:
    async def handle_RCPT(self, server, session, envelope, address, options):
        fault = {"unknown": "550 5.1.1 no such user", "busy": "451 4.7.1 try again later"}.get(address.split("@")[0])
        if fault is None:
            envelope.rcpt_tos.append(address)
        return fault or "250 OK"

    async def handle_DATA(self, server, session, envelope):
        if envelope.rcpt_tos[0].startswith("spam@"):
            return "554 5.7.1 content rejected"
        mail = email.message_from_bytes(envelope.content, policy=email.policy.SMTP)
        headers = [[name.lower(), str(value)] for name, value in mail.items()]
        print(json.dumps({"to": envelope.rcpt_tos, "headers": headers, "body": mail.get_content()}), flush=True)
        return "250 OK"


def authenticate(server, session, envelope, mechanism, login):
    if (login.login, login.password) == (b"ann", b"hunter2"):
        return AuthResult(success=True)
    # A careless server repeats the credentials.
    encoded = base64.b64encode(b"\0" + login.login + b"\0" + login.password).decode()
    return AuthResult(success=False, handled=False, message=f"535 5.7.8 wrong {login.password.decode()} in {encoded}")


def session():
    if mode == "starttls":
        return SMTP(Handler(), hostname="mail", tls_context=tls, require_starttls=True, authenticator=authenticate, auth_required=True)
    return SMTP(Handler(), hostname="mail", authenticator=authenticate, auth_require_tls=False)


async def main():
    server = await asyncio.get_running_loop().create_server(session, "127.0.0.1", 0, ssl=tls if mode == "implicit" else None)
    print(server.sockets[0].getsockname()[1], flush=True)
    # Exits with the test process.
    await asyncio.to_thread(sys.stdin.read)


asyncio.run(main())
