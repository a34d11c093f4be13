//! Which hosts of a lab run the workloads. The two shapes upgrade their control planes by different methods.

use super::harness::Lab;

#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Shape {
    /// Three control planes and two workers.
    Workers,
    /// Three hosts that are control planes and run the workloads, as the commands of the README make them.
    Both,
}

impl Shape {
    pub fn named(name: &str) -> Self {
        match name {
            "workers" => Self::Workers,
            "both" => Self::Both,
            other => panic!("the shape is `workers` or `both`, not {other}"),
        }
    }

    pub fn name(self) -> &'static str {
        match self {
            Self::Workers => "workers",
            Self::Both => "both",
        }
    }

    pub fn of(lab: &Lab) -> Self {
        if lab.nodes().iter().any(|node| node.starts_with('w')) { Self::Workers } else { Self::Both }
    }

    pub fn workers(self) -> u8 {
        if self == Self::Workers { 2 } else { 0 }
    }

    /// Two hosts that run workloads. Neither is cp1, through which the tests reach the API.
    pub fn workload_hosts(self) -> [&'static str; 2] {
        if self == Self::Workers { ["w1", "w2"] } else { ["cp2", "cp3"] }
    }

    /// Gives the hosts of an inventory of `lab up` the roles of this shape.
    pub fn assign_roles(self, inventory: &str) {
        if self == Self::Both {
            let text = std::fs::read_to_string(inventory).unwrap();
            assert!(text.contains("role = \"control-plane\""), "{text}");
            std::fs::write(inventory, text.replace("role = \"control-plane\"", "role = \"both\"")).unwrap();
        }
    }
}
