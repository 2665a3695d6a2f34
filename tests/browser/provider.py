"""A small provider of OpenID Connect on loopback. It can be told to sign what no honest one would."""

import base64
import hashlib
import hmac
import json
import math
import secrets
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qsl, urlencode, urlsplit
from urllib.request import Request, urlopen

CLIENT, SECRET = "civilhub-console", "a secret / with + signs"
SHA256 = bytes.fromhex("3031300d060960864801650304020105000420")
# Every small prime divides it: most candidates are turned away without a dear round of `witness`.
SMALL = math.lcm(*range(1, 20_000))


def text(data):
    return base64.urlsafe_b64encode(data if isinstance(data, bytes) else json.dumps(data).encode()).rstrip(b"=").decode()


def prime(bits):
    while True:
        number = secrets.randbits(bits) | 1 | 3 << (bits - 2)
        if math.gcd(number, SMALL) == 1 and all(witness(number) for _ in range(12)):
            return number


def witness(number):
    """One round of Miller and Rabin."""
    odd, twos = number - 1, 0
    while odd % 2 == 0:
        odd, twos = odd // 2, twos + 1
    power = pow(secrets.randbelow(number - 3) + 2, odd, number)
    if power in (1, number - 1):
        return True
    for _ in range(twos - 1):
        power = power * power % number
        if power == number - 1:
            return True
    return False


class Key:
    """RSA of 2048 bits."""

    def __init__(self, name):
        self.name = name
        p, q = prime(1024), prime(1024)
        self.n, self.d = p * q, pow(65537, -1, (p - 1) * (q - 1))

    def sign(self, message):
        digest = SHA256 + hashlib.sha256(message).digest()
        padded = b"\0\1" + b"\xff" * (253 - len(digest)) + b"\0" + digest
        return pow(int.from_bytes(padded, "big"), self.d, self.n).to_bytes(256, "big")

    def public(self):
        return {"kty": "RSA", "use": "sig", "kid": self.name, "n": text(self.n.to_bytes(256, "big")), "e": "AQAB"}


class Provider:
    def __init__(self):
        self.key, self.foreign = Key("first"), Key("foreign")
        self.codes, self.ended, self.trick = {}, [], None
        self.person = {"sub": "u-1", "preferred_username": "wang.fang", "groups": ["staff", "hub-desk"], "division": "220000000000"}
        provider = self

        class Handler(BaseHTTPRequestHandler):
            def log_message(self, *_):
                pass

            def do_GET(self):
                provider.get(self)

            def do_POST(self):
                provider.token(self)

        self.server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        self.address = f"http://127.0.0.1:{self.server.server_port}"
        threading.Thread(target=self.server.serve_forever, daemon=True).start()

    def stop(self):
        self.server.shutdown()

    def rotate(self):
        """Under the old name, as good as none."""
        self.key = Key(self.key.name)

    def answer(self, handler, body, status=200):
        data = json.dumps(body).encode()
        handler.send_response(status)
        handler.send_header("content-type", "application/json")
        handler.send_header("content-length", str(len(data)))
        handler.end_headers()
        handler.wfile.write(data)

    def send_to(self, handler, url):
        handler.send_response(302)
        handler.send_header("location", url)
        handler.send_header("content-length", "0")
        handler.end_headers()

    def get(self, handler):
        url = urlsplit(handler.path)
        asked = dict(parse_qsl(url.query))
        if url.path == "/.well-known/openid-configuration":
            self.answer(handler, {
                "issuer": self.address, "authorization_endpoint": self.address + "/authorize", "token_endpoint": self.address + "/token",
                "jwks_uri": self.address + "/keys", "end_session_endpoint": self.address + "/end",
                "token_endpoint_auth_methods_supported": ["client_secret_basic"],
            })
        elif url.path == "/keys":
            self.answer(handler, {"keys": [self.key.public()]})
        elif url.path == "/authorize":
            good = asked["client_id"] == CLIENT and asked["response_type"] == "code" and asked["code_challenge_method"] == "S256"
            assert good and "openid" in asked["scope"].split(), asked
            code = secrets.token_hex(8)
            self.codes[code] = asked
            self.send_to(handler, asked["redirect_uri"] + "?" + urlencode({"code": code, "state": asked["state"]}))
        elif url.path == "/end":
            self.ended.append(asked)
            self.send_to(handler, asked["post_logout_redirect_uri"])
        else:
            self.answer(handler, {"error": "not found"}, 404)

    def token(self, handler):
        form = dict(parse_qsl(handler.rfile.read(int(handler.headers["content-length"])).decode()))
        asked = self.codes.pop(form.get("code"), None)
        who = urlencode({"": CLIENT})[1:] + ":" + urlencode({"": SECRET})[1:]
        known = handler.headers["authorization"] == "Basic " + base64.b64encode(who.encode()).decode()
        challenge = text(hashlib.sha256(form.get("code_verifier", "").encode()).digest())
        if not asked or not known or challenge != asked["code_challenge"] or form["redirect_uri"] != asked["redirect_uri"]:
            return self.answer(handler, {"error": "invalid_grant"}, 400)
        now = int(time.time())
        claims = {"iss": self.address, "aud": CLIENT, "iat": now, "exp": now + 300, "nonce": asked["nonce"], "sid": "s-" + self.person["sub"]}
        return self.answer(handler, {"access_token": "none", "token_type": "Bearer", "id_token": self.sign(claims | self.person)})

    def sign(self, claims):
        """Honest unless `trick` says otherwise."""
        head, key = {"alg": "RS256", "kid": self.key.name}, self.key
        if self.trick == "alg none":
            head = {"alg": "none"}
        elif self.trick == "public key as a secret":
            head["alg"] = "HS256"
        elif self.trick == "foreign key":
            key = self.foreign
        elif self.trick == "foreign key id":
            head["kid"], key = "foreign", self.foreign
        elif self.trick == "another audience":
            claims["aud"] = "somebody-else"
        elif self.trick == "old nonce":
            claims["nonce"] = "0" * 64
        elif self.trick == "expired":
            claims["exp"] = claims["iat"] - 600
        elif self.trick == "another issuer":
            claims["iss"] = "https://id.example"
        message = (text(head) + "." + text(claims)).encode()
        if head["alg"] == "none":
            return message.decode() + "."
        if head["alg"] == "HS256":
            return message.decode() + "." + text(hmac.new(key.n.to_bytes(256, "big"), message, hashlib.sha256).digest())
        return message.decode() + "." + text(key.sign(message))

    def end_everywhere(self, console):
        """Tells the hub that the person has logged out elsewhere; its status."""
        claims = {"iss": self.address, "aud": CLIENT, "iat": int(time.time()), "sub": self.person["sub"], "sid": "s-" + self.person["sub"],
                  "events": {"http://schemas.openid.net/event/backchannel-logout": {}}}
        data = urlencode({"logout_token": self.sign(claims)}).encode()
        return urlopen(Request(console + "/console/login/oidc/logout", data=data), timeout=10).status
