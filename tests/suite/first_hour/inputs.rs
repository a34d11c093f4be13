//! Files as people get them from wikis, exports and CAs.

use super::Home;

fn with(more: &str) -> Home {
    let home = Home::new();
    home.run(0, "init --hosts 192.0.2.1");
    home.write("inventory.toml", &(home.read("inventory.toml") + more));
    home
}

#[test]
fn pasted_text_gets_its_cause() {
    for (line, cause) in
        [("```\n", "Markdown"), ("port\u{a0}= 22\n", "no-break"), ("user = \u{201c}a\u{201d}\n", "typographic")]
    {
        assert!(with(line).run(3, "validate").contains(cause), "{cause}");
    }
    assert!(with("[images]\nnames = ['docker-archive:app.tar']").run(3, "validate").contains("`archives`"));
}

#[test]
fn list_of_images_may_end_its_lines_with_cr_and_should_not_be_empty() {
    let home = with("[images]\nfiles = ['list']");
    home.write("list", "# shop\rshop.example/web:1\r");
    assert_eq!(Vec::from_iter(home.inventory().inventory.images.all()), ["shop.example/web:1"]);

    home.write("list", "# shop\n");
    assert!(home.run(0, "validate").contains("lists no image"));
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn each_export_of_a_ca_reaches_the_nodes_as_pem() {
    let home = with("[registry]\nmode = 'external'\nurls = ['https://192.0.2.9']\nca_file = 'ca'");
    let create = "openssl req -x509 -newkey ed25519 -nodes -keyout key -subj /CN=site -out ca.pem";
    let chain = "openssl crl2pkcs7 -nocrl -certfile ca.pem";
    for export in [
        "openssl x509 -in ca.pem -outform DER",
        chain,
        &format!("{chain} -outform DER"),
        &format!("{chain} | sed s/PKCS7/CERTIFICATE/"),
    ] {
        let line = format!("{create} 2>/dev/null && {export} >ca");
        assert!(std::process::Command::new("sh").args(["-c", &line]).current_dir(&home.0).status().unwrap().success());
        assert_eq!(home.inventory().inventory.registry.ca, Some(home.read("ca.pem")), "{export}");
    }
}
