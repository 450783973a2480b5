"""Answers with the name of its image. It starts only if each HOST:PORT in NEEDS listens.

The bad version lacks a module: at its start, or with FAULT=request in each request.
"""
import os
import socket

with open("/VERSION", "rb") as file:
    VERSION = file.read()


def load_plugins():
    if b":bad " in VERSION:
        import a_module_that_the_image_lacks


for address in os.environ.get("NEEDS", "").split():
    socket.create_connection(tuple(address.split(":"))).close()
if os.environ.get("FAULT") != "request":
    load_plugins()


def app(_environ, respond):
    load_plugins()
    respond("200 OK", [("Content-Length", str(len(VERSION)))])
    return [VERSION]
