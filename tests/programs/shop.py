"""Answers with the name of its image. It starts only if each HOST:PORT in NEEDS listens.

The bad version lacks a module: at its start, or with FAULT=request in each request.
"""
import os
import socket
import time

with open("/VERSION", "rb") as file:
    VERSION = file.read()


def load_plugins():
    if b":bad " in VERSION:
        import a_module_that_the_image_lacks


# The imports of a framework take the processor for a while. Without them, a loop of starts is
# too close to the share from which a container is at work.
imported = time.monotonic() + float(os.environ.get("IMPORT_SECONDS", 0))
while time.monotonic() < imported:
    pass
for address in os.environ.get("NEEDS", "").split():
    socket.create_connection(tuple(address.split(":"))).close()
if os.environ.get("FAULT") != "request":
    load_plugins()


def app(_environ, respond):
    load_plugins()
    respond("200 OK", [("Content-Length", str(len(VERSION)))])
    return [VERSION]
