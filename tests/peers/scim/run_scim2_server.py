"""Runs scim2-server's own command, with its arguments. Only the socket is ours."""

from scim2_server.testserver import cli

from serve import serve

storage = cli.InMemoryStorage()


def read_store():
    resources = cli.dump_resources(storage)
    users = [
        {
            "id": user["id"],
            "user_name": user["userName"],
            "given_name": user["name"]["givenName"],
            "family_name": user["name"]["familyName"],
            "active": user["active"],
        }
        for user in resources
        if user["meta"]["resourceType"] == "User"
    ]
    groups = [
        {"name": group["displayName"], "members": [member["value"] for member in group.get("members", [])]}
        for group in resources
        if group["meta"]["resourceType"] == "Group"
    ]
    return {"users": users, "groups": groups}


cli.InMemoryStorage = lambda: storage
cli.make_server = lambda _host, _port, application, **_options: serve(application, read_store)
cli.main()
