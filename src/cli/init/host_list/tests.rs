use super::*;

fn hosts(text: &str) -> Result<Vec<String>, String> {
    let words =
        |host: Listed| format!("{} {} {}", host.name.unwrap_or_default(), host.address, host.role.unwrap_or("-"));
    Ok(parse(text, "both")?.hosts.into_iter().map(words).collect())
}

#[test]
fn lists_and_spreadsheets_give_the_same_hosts() {
    for text in [
        "# rack 1\n192.0.2.1   a control-plane\n\n192.0.2.2 b # new\n",
        "sep=;\r\nHostname;Location;IP Address;Role\r\nA;\"Row 1; left\";192.0.2.1;Control Plane\r\nB;;192.0.2.2;\r\n;;;\r\n",
        "\"a\",\"192.0.2.1\",\"master\"\nb, 192.0.2.2 # new",
        "role\tname\tip\ncontrol-plane\ta\t192.0.2.1\n\tb\t192.0.2.2\n",
        "IP         Name  Role\n192.0.2.1  a     master\n192.0.2.2  b\n",
    ] {
        assert_eq!(hosts(text), Ok(vec!["a 192.0.2.1 control-plane".into(), "b 192.0.2.2 -".into()]), "{text}");
    }
    assert_eq!(hosts("IP Address\nnode1.example\n"), Ok(vec![" node1.example -".into()]));
    assert_eq!(hosts("Hosts\n192.0.2.1\n"), Ok(vec![" 192.0.2.1 -".into()]));
    assert_eq!(hosts("alpha\nnode\n"), Ok(vec![" alpha -".into(), " node -".into()]));
}

#[test]
fn other_cells_of_a_table_change_no_host() {
    for text in [
        "name,address,location,role\na,192.0.2.1,Rack #1,master\nb,192.0.2.2,Rack #2,worker\n",
        "Name;Notes;IP;Role\na;new, fast;192.0.2.1;master\nb;19\" rack;192.0.2.2;worker\n",
        "Name,Notes,IP,Role\ra,\"first\rsecond\",192.0.2.1,master\rb,,192.0.2.2,worker\r",
        "Name,Status,Role,IP Address\na,Active,Control Plane,192.0.2.1/24\nb,Active,Worker,192.0.2.2/24\n",
        "VM,Primary IP Address,Role,Host\na,192.0.2.1,master,esx1.example\nb,192.0.2.2,worker,198.51.100.2\n",
        "Servers,,,\n\"Site A, hall 2\",,,\n,,,\n#,Name,IP,Role\n1,a,192.0.2.1,master\n2,b,192.0.2.2,worker\n",
        "#TYPE Host\n\"Name\",\"IP\",\"Role\"\n\"a\",\"192.0.2.1\",\"master\"\n#c,192.0.2.3,worker\nb,192.0.2.2,worker\n",
        "name,ip,ipv6,gateway,role\na,192.0.2.1\u{a0},,192.0.2.254,master\nb,192.0.2.2,,192.0.2.254,worker\n",
    ] {
        assert_eq!(hosts(text), Ok(vec!["a 192.0.2.1 control-plane".into(), "b 192.0.2.2 worker".into()]), "{text}");
    }
}

#[test]
fn unclear_file_is_an_error_that_names_its_line_or_its_columns() {
    for (text, error) in [
        ("192.0.2.1\n192.0.2.2,192.0.2.3", "line 2: \"192.0.2.2\" and \"192.0.2.3\" cannot both belong to one host"),
        ("ip,role\n\n192.0.2.1,storage", "line 3: \"storage\" is not a role"),
        ("worker", "line 1: the host has no address"),
        ("name,ip\n", "the file has no host"),
        ("name,ip\na,192.0.2.1\nTotal,\n", "line 3: \"total\" has no address or domain, unlike other lines"),
        ("name,ip\na,192.0.2.1\nTotal,1\n", "line 3: \"1\" is not the address of a host"),
        ("Rack1\n192.0.2.1\n", "line 1: \"rack1\" has no address or domain"),
        ("192.0.2.1\nWorkers\n192.0.2.2\n", "line 2: the host has no address"),
        ("192.0.2.2,Rack #2,worker\n", "line 1: \"Rack\" and \"#2\" cannot both belong to one host"),
        ("ip\n192.0.2.0/24\n", "line 2: \"192.0.2.0/24\" is not the address of a host"),
        ("ip,role\n192.0.2.1,worker\n192.0.2.2,\n", "line 3: \"192.0.2.2\" has no role"),
        ("VM,Host\na,esx1.example\n", "the columns \"VM\" and \"Host\" could both be the address"),
        ("name,iLO\na,192.0.2.1\n", "the columns \"name\" and \"iLO\" could both be the address"),
        ("ipv4,ipv6\n192.0.2.1,2001:db8::1\n", "the columns \"ipv4\" and \"ipv6\" could both be the address"),
        ("ip,notes\n192.0.2.1,\"open\n192.0.2.2,x\n", "line 2: a quote is not closed"),
        ("ip,notes,role\n192.0.2.1,a,b,worker\n", "line 2: it has more cells than the header"),
        ("rack,ip\n#4,192.0.2.1\n", "line 2: \"#4\" may be a cell or a comment"),
    ] {
        assert!(hosts(text).is_err_and(|why| why.starts_with(error)), "{text}: {:?}", hosts(text));
    }
}
